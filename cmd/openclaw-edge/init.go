package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/cmd/cli"
	"github.com/openclaw/edge/cmd/openclaw-edge/internal/setup"
	"github.com/openclaw/edge/node/config"
)

type initCmd struct {
	Dir         string   `arg:"" help:"Directory to create or update."`
	Node        []string `arg:"" optional:"" help:"Nodes to add, each as REGION=HOST. HOST is the DNS name or IP address at which other nodes and applications reach the machine."`
	Cluster     string   `placeholder:"NAME" help:"Name of the cluster (default: the directory's name with a random suffix)."`
	KVAccount   string   `name:"kv-account" placeholder:"ID" help:"Save snapshots to Cloudflare KV in this account, with the token in the variable CF_API_TOKEN."`
	KVNamespace string   `name:"kv-namespace" placeholder:"ID" help:"KV namespace for --kv-account."`
	RedisURL    string   `name:"redis-url" placeholder:"URL" help:"Save snapshots to this Redis, with the password in the variable REDIS_PASSWORD. With KV, it is the fallback."`
	NoTLS       bool     `name:"no-tls" help:"Create no certificates, and use plain HTTP until you set up TLS yourself."`
	CertName    []string `name:"cert-name" placeholder:"NAME" help:"Add this DNS name or IP address to all certificates, such as that of a load balancer."`
	Renew       bool     `help:"Issue new certificates, from the newest CA."`
	NewCA       bool     `name:"new-ca" help:"Add a CA to ca.pem. Once all callers trust it, pass --renew."`
	RetireCA    bool     `name:"retire-ca" help:"Remove the older CAs from ca.pem, after --renew."`
	Remove      []string `placeholder:"HOST" help:"Take these nodes out of all lists. Their directories stay, and deploy.sh stops them."`
	Monitor     string   `placeholder:"HOST" help:"From now on, let deploy.sh replace the Prometheus and Alertmanager configs of this machine, or of \"none\"."`
}

func (*initCmd) Help() string {
	return `It needs no network, and writes these files:

    DIR/deploy.sh    makes the machines run them; see its --help
    DIR/HOST/        that machine's /etc/openclaw-edge
    DIR/client.env   OPENCLAW_URLS and OPENCLAW_API_TOKEN, for applications
    DIR/ca.pem       the CA that applications must trust
    DIR/ca.key       the CA's key, which goes to no other machine
    DIR/monitoring/  /etc/prometheus, with the alerts and the dashboard

Later runs remember the nodes and flags, and keep all secrets and edits. They validate an edited config, secret or list, copy it to the other
nodes' directories, and update the alert rules. Of a node's own flags, only --metrics-port applies.`
}

func (*initCmd) Examples() string {
	return `openclaw-edge init production eu=edge-1.example us=edge-2.example ap=203.0.113.7

# Add a node.
openclaw-edge init production sa=edge-4.example

# Renew the certificates.
openclaw-edge init production --renew`
}

func (c *initCmd) run(program *cli.Command, args []string) error {
	settings := setup.Settings{Cluster: c.Cluster, NoTLS: c.NoTLS, KVAccount: c.KVAccount, KVNamespace: c.KVNamespace, RedisURL: c.RedisURL}
	// Every command inherits the node's flags. Ignoring one, such as --redis, would yield another
	// cluster than was asked for.
	for _, flag := range program.Flags {
		switch given := slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg+"=", "--"+flag.Name+"=") }); {
		case !given:
		case flag.Name == "metrics-port":
			settings.MetricsPort = program.Struct.(*flags).MetricsPort
		case flag.Name == "redis":
			return fmt.Errorf("--%s does not apply to init; to save snapshots to Redis, pass --redis-url", flag.Name)
		default:
			return fmt.Errorf("--%s does not apply to init; edit the generated files instead", flag.Name)
		}
	}
	report, err := setup.Run(setup.Options{
		Settings: settings, Dir: c.Dir, Nodes: c.Node, Remove: c.Remove, Monitor: c.Monitor,
		Names: c.CertName, NewCA: c.NewCA, Renew: c.Renew, RetireCA: c.RetireCA,
		CheckFlags: checkFlags,
	}, time.Now())
	fmt.Fprint(stdout, report.Text)
	for _, w := range report.Warnings {
		fmt.Fprintln(os.Stderr, "warning:", w)
	}
	return err
}

// checkFlags implements setup.Options.CheckFlags.
func checkFlags(variables []string, configFile string) (warnings []string, err error) {
	program := describe()
	if _, err := program.Parse(nil); err != nil {
		return nil, err
	}
	c := config.Default()
	// These depend on the config, which has its own checks.
	c.Insecure, c.APIAllowAnonymous = true, true
	c.Voters = 1
	return misspelledVariables(variables, configFile), program.Struct.(*flags).apply(&c)
}
