package main

import (
	"fmt"
	"os"

	"github.com/openclaw/edge/cmd/openclaw-edge/internal/envoyconv"
)

type convertCmd struct {
	Format       string   `arg:"" enum:"envoy" help:"Format of the files: envoy, for envoyproxy/ratelimit."`
	File         []string `arg:"" help:"Config files, Kubernetes manifests with ConfigMaps, or directories of them."`
	MergeDomains bool     `help:"Allow a domain in several files, like MERGE_DOMAIN_CONFIG."`
}

func (*convertCmd) Help() string {
	return `The config is printed to standard output. Anything that cannot be converted is reported with its file and line, and the exit
code is 1. Warnings do not change the exit code.`
}

func (*convertCmd) Examples() string {
	return `openclaw-edge convert envoy ratelimit/config > edge.yaml
openclaw-edge convert envoy --merge-domains users.yaml routes.yaml`
}

func (c *convertCmd) run() error {
	text, warnings, err := envoyconv.Convert(c.File, envoyconv.Options{MergeDomains: c.MergeDomains})
	for _, w := range warnings {
		fmt.Fprintln(os.Stderr, w)
	}
	if err == nil {
		_, err = stdout.Write(text)
	}
	return err
}
