package jwt

import (
	"slices"
	"sync"
	"time"
)

const (
	maxCacheBytes = 32 << 20

	// Estimated memory overheads in bytes, including the unused capacity of maps, slices and
	// allocator size classes.
	tokenOverhead = 192
	claimOverhead = 96
	valueOverhead = 48
)

// cache holds the tokens whose signature is valid, keyed by their whole text. When it is full, it
// evicts tokens at random.
type cache struct {
	mu     sync.RWMutex // guards the rest
	tokens map[string]*claims
	bytes  int
	hasKey map[string]bool // for each claim that was read, whether some token has had a value that can be a key
}

func newCache() *cache { return &cache{tokens: map[string]*claims{}, hasKey: map[string]bool{}} }

// withSizeClass estimates the bytes that the allocator uses for text, allowing 25% for rounding up
// to a size class.
func withSizeClass(text string) int { return len(text) + len(text)/4 }

func (c *cache) get(token string) *claims {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.tokens[token]
}

// add caches a verified token, and returns its entry. It retains token, which must not share memory
// with a request.
func (c *cache) add(token string, l lifetime, foreign *mismatch) *claims {
	c.mu.Lock()
	defer c.mu.Unlock()
	if known := c.tokens[token]; known != nil {
		return known
	}
	added := &claims{token: token, lifetime: l, foreign: foreign, cache: c}
	c.tokens[token] = added
	bytes := tokenOverhead + withSizeClass(token)
	if foreign != nil {
		bytes += valueOverhead + withSizeClass(foreign.text)
	}
	c.grow(added, bytes)
	return added
}

// remember stores a decoded claim in a token's cache entry.
func (c *cache) remember(of *claims, wanted claim) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var found []claim
	if before := of.found.Load(); before != nil {
		found = *before
	}
	of.found.Store(new(append(slices.Clip(found), wanted)))
	c.hasKey[wanted.name] = c.hasKey[wanted.name] || !wanted.isList && wanted.values != nil
	if c.tokens[of.token] != of {
		return
	}
	bytes := claimOverhead
	for _, value := range wanted.values {
		bytes += valueOverhead + withSizeClass(value)
	}
	c.grow(of, bytes)
}

// firstUnusable returns the first of the claims that has been read, but that no token has had as a
// single value, or "".
func (c *cache) firstUnusable(names []string) string {
	c.mu.RLock()
	defer c.mu.RUnlock()
	for _, name := range names {
		if hasKey, wasRead := c.hasKey[name]; wasRead && !hasKey {
			return name
		}
	}
	return ""
}

// grow adds bytes to the size of a token's entry, and evicts entries until the cache fits in
// maxCacheBytes. The caller must hold mu.
func (c *cache) grow(of *claims, bytes int) {
	of.bytes += bytes
	c.bytes += bytes
	if c.bytes <= maxCacheBytes {
		return
	}
	for _, victim := range c.tokens {
		c.drop(victim)
		if c.bytes <= maxCacheBytes {
			return
		}
	}
}

func (c *cache) drop(victim *claims) {
	delete(c.tokens, victim.token)
	c.bytes -= victim.bytes
}

func (c *cache) dropExpired(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, known := range c.tokens {
		if known.resultAt(now) == Expired {
			c.drop(known)
		}
	}
}
