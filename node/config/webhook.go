package config

import (
	"encoding/base64"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/request/netset"
)

// Webhook says where a node sends usage events.
type Webhook struct {
	URL     Secret   // it may contain a credential
	Keys    []Secret // the decoded signing secrets; every request is signed with each of them
	MaxRate uint     // requests per second from this node; 0: DefaultWebhookRate
}

// DefaultWebhookRate is the default of webhook.max_rate.
const DefaultWebhookRate = 100

// The sizes of a signing secret that the Standard Webhooks specification allows, in bytes.
const (
	minWebhookKey = 24
	maxWebhookKey = 64
)

var variableName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

// webhook reads the section webhook. Its messages quote neither the URL nor the secret.
func (r *reader) webhook(section *webhookSchema) *Webhook {
	if section == nil {
		return nil
	}
	return &Webhook{URL: r.webhookURL(section), Keys: r.webhookKeys(section), MaxRate: uint(section.MaxRate.or(DefaultWebhookRate))}
}

func (r *reader) webhookURL(section *webhookSchema) Secret {
	given := section.URL
	if !given.set {
		r.fail(section.position, "webhook.url: missing; add the address of the receiver, such as `url: \"https://billing.example/edge\"`")
	}
	if !given.good || r.skips(given) {
		return ""
	}
	text, err := expand(given.value)
	if err != nil {
		r.fail(given.pos, "webhook.url: %v", err)
		return ""
	}
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Hostname() == "" {
		r.fail(given.pos, "webhook.url: invalid URL; use one such as `\"https://billing.example/edge\"`")
		return ""
	}
	if u.Scheme == "http" && !netset.IsLoopback(u.Host) {
		r.warn(given.pos, "webhook.url: events contain customer keys, and http does not encrypt them; use https unless the network is trusted")
	}
	return Secret(text)
}

func (r *reader) webhookKeys(section *webhookSchema) (keys []Secret) {
	name := section.SecretEnv
	switch {
	case !name.set:
		r.fail(section.position, "webhook.secret_env: missing; name the environment variable that holds the signing secret, such as `secret_env: EDGE_WEBHOOK_SECRET`")
		return nil
	case !name.good:
		return nil
	case strings.HasPrefix(name.value, "whsec_") || !variableName.MatchString(name.value):
		r.fail(name.pos, "webhook.secret_env: expected the name of an environment variable, such as `EDGE_WEBHOOK_SECRET`; keep the secret itself out of the file")
		return nil
	case r.noSecrets:
		return nil
	}
	const howTo = "set it to whsec_ followed by the output of `openssl rand -base64 32`"
	value := env(name.value)
	if value == "" {
		r.fail(name.pos, "webhook.secret_env: this environment variable is empty or not set; %s", howTo)
		return nil
	}
	for _, secret := range strings.SplitN(value, ",", 2) {
		encoded, prefixed := strings.CutPrefix(strings.TrimSpace(secret), "whsec_")
		key, err := base64.StdEncoding.DecodeString(encoded)
		if !prefixed || err != nil || len(key) < minWebhookKey || len(key) > maxWebhookKey {
			r.fail(name.pos, "webhook.secret_env: environment variable %s must hold one or two secrets of %d to %d bytes; %s",
				name.value, minWebhookKey, maxWebhookKey, howTo)
			return nil
		}
		keys = append(keys, Secret(key))
	}
	return keys
}

// warnBelow reads the balance below which a quota sends a warning.
func (r *reader) warnBelow(l *limitSchema, d *crdt.Definition, path string) {
	length := d.Interval().Length()
	short := d.Window == crdt.Minute || d.Window == crdt.Hour || length > 0 && length < 24*time.Hour
	switch below := l.WarnBelow; {
	case !below.good:
	case l.WarnAt != nil:
		r.fail(below.pos, "%s.warn_below: a limit can have only one of warn_at and warn_below; remove one", path)
	case l.Sliding.value:
		r.fail(below.pos, "%s.warn_below: webhooks do not cover sliding windows; remove it, or use warn_at for a warning in responses", path)
	case !l.Window.set || short:
		r.fail(below.pos, "%s.warn_below: webhooks cover only lifetime quotas and windows of a day or longer; remove it", path)
	default:
		d.WarnBelow = int64(below.value)
	}
}
