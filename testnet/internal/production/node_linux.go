package production

// Kill ends a node with SIGKILL, and waits until it has gone.
func (c *Cluster) Kill(host string) {
	c.t.Helper()
	c.Run("ssh " + host + " systemctl kill --signal=KILL openclaw-edge")
}

// Stop ends a node with SIGTERM, and waits until it has gone.
func (c *Cluster) Stop(host string) {
	c.t.Helper()
	c.Run("ssh " + host + " systemctl stop openclaw-edge")
}

// StartNode starts a node, and does not wait for it. Its log is /run/openclaw-edge.log on its machine.
func (c *Cluster) StartNode(host string) {
	c.t.Helper()
	c.Run("ssh " + host + " systemctl start openclaw-edge")
}

// Restart stops a node, starts it, and waits until it is ready, as one step of a rolling upgrade does.
func (c *Cluster) Restart(host string) {
	c.t.Helper()
	c.Stop(host)
	c.StartNode(host)
	c.AwaitReady(host)
}

// AwaitReady waits until the nodes are ready. It fails at once if one of them does not run.
func (c *Cluster) AwaitReady(hosts ...string) {
	c.t.Helper()
	for _, host := range hosts {
		c.Eventually(func() error {
			_, err := c.Try("ssh " + host + " openclaw-edge health --ready")
			if err != nil {
				_, ended := c.Try("ssh " + host + " systemctl is-active openclaw-edge")
				c.must(ended)
			}
			return err
		})
	}
}

// Install replaces openclaw-edge on one machine, for example with a released.Binary. A running node
// keeps the old one.
func (c *Cluster) Install(host, binary string) {
	c.t.Helper()
	c.install(binary, host+"/bin/openclaw-edge")
}
