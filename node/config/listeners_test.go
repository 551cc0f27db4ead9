package config

import (
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
)

// A node with a config file starts if and only if no other machine can reach it, or the file says
// who may take. Both lines that the error offers make it start.
func TestOtherMachinesTakeWithoutATokenOnlyIfTheFileSaysSo(t *testing.T) {
	const limits = "limits: [{name: credits, capacity: 0, window: lifetime}]\n"
	local := []string{"127.0.0.1:1", "[::1]:1", "localhost:1", "127.0.0.2:1", "[::ffff:127.0.0.1]:1"}
	remote := []string{":1", "0.0.0.0:1", "[::]:1", "10.0.0.1:1", "edge.example:1"}
	sections := map[string]bool{"": false, "token_env: T": false, "require_token: false": true, "token_env: T, require_token: true": true}
	offered := regexp.MustCompile(`(?m)^  (.*?) +#`)
	random := rand.New(rand.NewPCG(1, 2))
	for range 100 {
		var addresses [3]string
		isReachable := false
		for i := range addresses {
			addresses[i] = local[random.IntN(len(local))]
			if random.IntN(4) == 0 {
				addresses[i], isReachable = remote[random.IntN(len(remote))], true
			}
		}
		check := func(section string) error {
			c, _, err := Parse("edge.yaml", []byte(limits+section))
			if err != nil {
				t.Fatal(err)
			}
			c.HTTP, c.GRPC = addresses[0]+"1", addresses[1]+"2"
			c.Redis = addresses[2] + "3"
			return c.Check()
		}
		for fields, isStated := range sections {
			err := check("api: {" + fields + "}")
			if (err != nil) != (isReachable && !isStated) {
				t.Fatalf("%v with {%s}: %v", addresses, fields, err)
			}
			if err == nil {
				continue
			}
			lines := offered.FindAllStringSubmatch(err.Error(), -1)
			for _, line := range lines {
				section := line[1]
				if !strings.HasPrefix(section, "api:") {
					section = "api: {" + fields + ", " + section + "}"
				}
				if len(lines) != 2 || check(section) != nil {
					t.Fatalf("%q does not correct: %v", section, err)
				}
			}
		}
	}
}

func TestOnlyALoneNodeWithTheBuiltInLimitsNeedsNoFileToServeOtherMachines(t *testing.T) {
	for name, c := range map[string]struct {
		change func(c *Config)
		starts bool
	}{
		"the quick start":      {func(*Config) {}, true},
		"limits of a program":  {func(c *Config) { c.Limits = c.Limits[:1] }, false},
		"it joins":             {func(c *Config) { c.Join, c.Voters = []string{"127.0.0.1:1"}, 3 }, false},
		"others can join":      {func(c *Config) { c.Gossip, c.Insecure = ":7946", true }, false},
		"embedded, with ports": {func(c *Config) { c.Limits, c.NoListen, c.ServeAPI = c.Limits[:1], true, true }, false},
		"embedded":             {func(c *Config) { c.Limits, c.NoListen = c.Limits[:1], true }, true},
		"mutual TLS":           {func(c *Config) { c.Limits, c.TLS.ClientCA = c.Limits[:1], "ca.pem" }, true},
	} {
		cfg := Default()
		cfg.HTTP = ":8080"
		c.change(&cfg)
		if err := cfg.Check(); (err == nil) != c.starts {
			t.Errorf("%s: %v", name, err)
		}
	}
}
