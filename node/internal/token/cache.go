package token

import (
	"slices"
	"sync"
	"time"
)

const (
	maxCacheBytes = 32 << 20

	// Estimates of memory, with the spare room of maps, slices and size classes:
	tokenOverhead = 192
	claimOverhead = 96
	valueOverhead = 48
)

// cache has tokens with a valid signature, issuer and audience, by their whole text. When it is full, it drops tokens at random.
type cache struct {
	mu     sync.RWMutex // guards the rest
	tokens map[string]*claims
	bytes  int
}

func newCache() *cache { return &cache{tokens: map[string]*claims{}} }

// withSizeClass returns the most memory that the allocator uses for a text.
func withSizeClass(text string) int { return len(text) + len(text)/4 }

func (c *cache) get(token string) *claims {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.tokens[token]
}

// add keeps token, which must not share memory with a request.
func (c *cache) add(token string, l lifetime) *claims {
	c.mu.Lock()
	defer c.mu.Unlock()
	if known := c.tokens[token]; known != nil {
		return known
	}
	added := &claims{token: token, lifetime: l, cache: c}
	c.tokens[token] = added
	c.grow(added, tokenOverhead+withSizeClass(token))
	return added
}

// remember adds a claim to those that are kept of a token.
func (c *cache) remember(of *claims, wanted claim) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var found []claim
	if before := of.found.Load(); before != nil {
		found = *before
	}
	of.found.Store(new(append(slices.Clip(found), wanted)))
	if c.tokens[of.token] != of {
		return
	}
	bytes := claimOverhead
	for _, value := range wanted.values {
		bytes += valueOverhead + withSizeClass(value)
	}
	c.grow(of, bytes)
}

// grow accounts for more memory of a token, and makes room. Caller holds mu.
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
