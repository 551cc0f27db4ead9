package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/tools"
)

type reloadCmd struct {
	Force bool `help:"Apply the file even if the cluster has a higher version. Use this to roll back a bad change."`
}

func (*reloadCmd) Help() string {
	return `If the limits in the file have a higher version than the cluster's, they become active on all nodes. If the file is invalid, nothing
changes, and the error gives the line and column. The command also fails if the node rejects its TLS files.

An edit that would destroy usage of a day or longer, top-ups, plans, blocks or overrides is rejected, even with --force, unless the
file's list "discard" names the limit. To see an edit's effect beforehand, run "openclaw-edge check NEW --against auto".

As the ExecReload of a node's systemd unit, the command reloads the process in MAINPID, and needs no address, certificate or token.
There it also fails if a change needs a restart, because systemctl shows only the exit code.`
}

func (*reloadCmd) Examples() string {
	return `openclaw-edge reload`
}

func (c *reloadCmd) Run(s *session) error {
	done, err := c.reloadService(s)
	isService := !errors.Is(err, tools.ErrNoNode)
	if !isService {
		_, err = s.ask("POST", fmt.Sprintf("/-/reload?force=%v", c.Force), &done)
	}
	if err != nil {
		return err
	}
	result := fmt.Sprintf("reloaded: the limits in the file have version %d", done.Version)
	if done.StrictUnavailable != "" {
		result += ", but " + done.StrictUnavailable
	}
	s.say("%s", result)
	for _, warning := range done.Warnings.List() {
		s.say("warning: %s", warning)
	}
	if done.Restart {
		s.say("some changes need a restart, and take effect at the next start; the limits and all reloadable settings are applied")
	}
	pending := strings.Join(done.RestartFor.List(), ", ")
	switch {
	case done.TLSRejected:
		return errors.New("the node keeps its previous certificate; correct the TLS files, and reload again")
	case done.Restart && isService:
		return fmt.Errorf("a reload does not apply %s; restart the node", cmp.Or(pending, "all changes"))
	case pending != "":
		s.say("waiting for a restart: %s", pending)
	}
	return nil
}

// reloadService reloads the main process of the systemd unit that runs this command. It returns
// tools.ErrNoNode if there is no such node, or if the flags ask for what only the API does.
func (c *reloadCmd) reloadService(s *session) (api.Reloaded, error) {
	pid, err := strconv.Atoi(os.Getenv("MAINPID"))
	hasAddrFlag := s.flags.Addr != cmp.Or(os.Getenv("OPENCLAW_ADDR"), autoAddr)
	if err != nil || hasAddrFlag || c.Force || s.json {
		return api.Reloaded{}, tools.ErrNoNode
	}
	ctx, cancel := context.WithTimeout(s.ctx, s.timeout)
	defer cancel()
	return tools.ReloadProcess(ctx, pid)
}
