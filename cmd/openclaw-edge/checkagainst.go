package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"

	"github.com/openclaw/edge/cmd/openclaw-edge/ctl"
	"github.com/openclaw/edge/cmd/openclaw-edge/internal/impact"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
)

// nodeAddress matches the values of --addr.
var nodeAddress = regexp.MustCompile(`^(auto|\w+://.*|[^/\\]*:\d+)$`)

// compare reports the effect of a valid config on what --against names, and returns the number of
// warnings about customer data.
func (r *checkReport) compare(command *checkCmd, f *flags, c *config.Config) (warnings int, err error) {
	if _, err := os.Stat(command.Against); err != nil && nodeAddress.MatchString(command.Against) {
		return r.compareWithCluster(command.clientOptions(f), c)
	}
	old, err := config.ReadLimits(command.Against)
	if err != nil && len(old) == 0 {
		return 0, fmt.Errorf("--against: %w", err)
	}
	if err != nil {
		r.warn(os.Stderr, command.Against+": warning: has errors, so the comparison leaves out the values that cannot be read")
	}
	warnings = r.warnOfEach(append(config.DataWarnings(old, c.Limits), impact.Warnings(old, c.Limits)...))
	r.warnOfOutdatedVersion(c, command.Against)
	return warnings, nil
}

func (r *checkReport) warnOfEach(warnings []string) int {
	for _, w := range warnings {
		r.warn(stdout, fmt.Sprintf("%s: warning: %s", r.File, w))
	}
	return len(warnings)
}

// clientOptions returns the flags with which a client command would reach the node of --against.
func (c *checkCmd) clientOptions(f *flags) []string {
	options := []string{"--addr=" + c.Against}
	given := map[string]string{"tls-ca": c.TLSCA, "tls-cert": c.TLSCert, "tls-key": c.TLSKey, "timeout": c.Timeout}
	if !f.hasDefaultDataDir {
		given["data-dir"] = f.DataDir
	}
	for name, value := range given {
		if value != "" {
			options = append(options, "--"+name+"="+value)
		}
	}
	return options
}

// compareWithCluster is compare for a running node. It fails if the node would reject the file.
func (r *checkReport) compareWithCluster(options []string, c *config.Config) (warnings int, err error) {
	limits, err := impact.Encode(c)
	if err != nil {
		return 0, err
	}
	effect, err := ctl.Preview(context.Background(), options, api.PreviewRequest{Limits: limits, Discard: c.Discard, File: r.File})
	if err != nil {
		return 0, fmt.Errorf("--against: %w", err)
	}
	noticeable, err := impact.WarningsSince(effect.Active, c.Limits)
	if err != nil {
		return 0, fmt.Errorf("--against: %w", err)
	}
	effect.Active = nil
	r.Preview = &effect
	r.print(stdout, previewText(&effect))
	warnings = r.warnOfEach(noticeable)
	if effect.Incomplete != "" {
		r.warn(stdout, r.File+": warning: the figures may be too low: "+effect.Incomplete)
	}
	if effect.Rejection != "" {
		return warnings, errors.New("the cluster would reject this file: " + effect.Rejection) // the install.sh of init reads this
	}
	return warnings, nil
}

// previewText lists the changes and the figures of each limit. The deploy.sh of init reads its first
// words.
func previewText(effect *api.Preview) string {
	lines := []string{fmt.Sprintf("Compared with version %d on %s:", effect.Version, effect.Node)}
	for _, l := range effect.Limits {
		changes := "unchanged"
		if l.Changes != nil {
			changes = strings.Join(l.Changes, "; ")
		}
		lines = append(lines, "limit "+l.Name+": "+changes)
		figures := l.Figures()
		if l.Denied > 0 || l.Changes != nil && l.Usage != (api.Kept{}) {
			figures = append(figures, ctl.Plural(l.Denied, "active key")+" would be denied at once")
		}
		for _, figure := range figures {
			lines = append(lines, "  "+figure)
		}
	}
	return strings.Join(lines, "\n")
}
