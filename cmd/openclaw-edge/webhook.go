package main

import (
	"context"
	"fmt"
	"os"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/tools"
)

type webhookCmd struct {
	Test webhookTestCmd `cmd:"" help:"Send a test event to the webhook receiver."`
}

func (*webhookCmd) Examples() string { return `openclaw-edge webhook test edge.yaml` }

type webhookTestCmd struct {
	File string `arg:"" optional:"" help:"Config file with a webhook section (default: the file of --config)."`
}

func (*webhookTestCmd) Help() string {
	return `The command sends one signed event of the type "webhook.test" from this machine, and needs no running node. The variable that
"webhook.secret_env" names must be set. The exit code is 1 unless the receiver responds with a 2xx status.`
}

func (*webhookTestCmd) Examples() string { return `openclaw-edge webhook test edge.yaml` }

func testWebhook(file string) error {
	if file == "" {
		return fmt.Errorf("no config file; name one, as in: %s", new(webhookTestCmd).Examples())
	}
	loadEnvironment(file)
	c, warnings, err := config.Read(file)
	for _, w := range warnings {
		fmt.Fprintln(os.Stderr, w)
	}
	if err != nil {
		return err
	}
	id, err := tools.SendTestWebhook(context.Background(), &c)
	if err == nil {
		fmt.Fprintln(stdout, "The receiver accepted the test event", id)
	}
	return err
}
