package main

import (
	"cmp"
	"path/filepath"
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
)

// userConfig is the part of a user's config file that the testnet runs.
type userConfig struct {
	Limits   []crdt.Definition    // with groups and plans
	Tune     func(*config.Config) // for local.Config.Tune
	Ignored  []string             // a sentence for each part of the file that the testnet does not use
	Warnings []string             // as openclaw-edge check prints them
}

func looksLikeConfig(path string) bool {
	return slices.Contains([]string{".yaml", ".yml", ".json"}, filepath.Ext(path))
}

// loadConfig reads a config file without the secrets, key files and certificates that it names. Its
// errors are those of openclaw-edge check.
func loadConfig(path string) (*userConfig, error) {
	file, warnings, err := config.ReadWithoutSecrets(path)
	if err != nil {
		return nil, err
	}
	tune := func(c *config.Config) { copyDecisionSettings(c, &file) }
	return &userConfig{Limits: file.Limits, Tune: tune, Ignored: ignored(&file), Warnings: warnings}, nil
}

// copyDecisionSettings copies the settings that affect decisions and responses. It is an
// allow-list, and nothing on it may hold an address, a path or a secret: this is why the testnet
// cannot contact the user's systems.
func copyDecisionSettings(c, file *config.Config) {
	c.MaxExtrapolation, c.Lease = file.MaxExtrapolation, file.Lease
	c.RoundRegion, c.RoundWAN = file.RoundRegion, file.RoundWAN
	c.ForgetAfter = file.ForgetAfter
	c.LegacyHeaders, c.NoFastPath = file.LegacyHeaders, file.NoFastPath
	c.UnixReset = file.UnixReset
	c.RatingsLimit = file.RatingsLimit
	c.TrustedProxies = slices.Concat(file.TrustedProxies, config.Default().TrustedProxies) // the user's proxy runs on this machine

	c.Voters = cmp.Or(c.Voters, len(c.Join)) // Join lists every node
	if j := file.JWT; j != nil {
		c.JWT = &config.JWT{VerifiedByGateway: true, Issuers: j.Issuers, Audiences: j.Audiences, Header: j.Header, Cookie: j.Cookie}
	}
}

// ignored describes the settings of a file that copyDecisionSettings leaves out.
func ignored(file *config.Config) (sentences []string) {
	defaults := config.Default()
	add := func(isSet bool, sentence string) {
		if isSet {
			sentences = append(sentences, sentence)
		}
	}
	add(file.Cluster != defaults.Cluster || file.Node != defaults.Node || file.Region != defaults.Region,
		"cluster, node and region are ignored: the testnet names its own nodes.")
	add(len(file.Join) > 0 || file.Voters > 0 || file.NoVote,
		"gossip.join, voters, vote and keys are ignored: the nodes join only each other, and all of them vote.")
	add(file.Persist != defaults.Persist, "persist is ignored: the testnet does not contact your stores.")
	add(file.Webhook != nil, "webhook is ignored: no events are sent.")
	add(file.JWT != nil && !file.JWT.VerifiedByGateway, "The keys of jwt are ignored: the issuer is not contacted, and signatures are not checked.")
	add(file.TLS.Cert != "", "tls is ignored: the nodes serve plain HTTP on loopback.")
	add(cmp.Or(file.APITokenEnv, file.APIReadTokenEnv, file.AdminTokenEnv) != "", "api and admin are ignored: your tokens are not needed.")
	add(file.Envoy != nil, "envoy is ignored: applications reach the testnet through the HTTP API.")
	add(file.LogDenials, "log_denials is ignored: the nodes write no log.")
	return sentences
}
