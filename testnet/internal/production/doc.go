// Package production runs the cluster that the deployment guide makes, for tests: the files of
// openclaw-edge init, with TLS, required tokens and a memory limit, on machines in distant regions.
// It needs Linux and root.
//
//	region eu   edge-1.example, laptop, and the callers' machines
//	region us   edge-2.example
//	region ap   edge-3.example
//	region sa   edge-4.example to edge-6.example, spare machines that run no node
//
// Each machine has its own network, processes, users, /etc, /run and /var/lib, and no route to the
// outside. Scripts run on the laptop, in the directory that holds production/, and reach the other
// machines with ssh, as in the manual:
//
//	c := production.Start(t, production.Options{RoundTrip: 150 * time.Millisecond})
//	c.Kill("edge-1.example")
//	c.Await("ssh edge-2.example openclaw-edge members", "edge-1.example")
//	c.StartNode("edge-1.example")
//	c.AwaitReady("edge-1.example")
//
// The directory standins has the scripts that replace the boot, ssh, sudo and systemctl. A test
// package that starts a cluster calls process.Cleanup in its TestMain.
//
// This package's own tests run that guide and the manual's later procedures, and connect every
// kind of caller to the cluster.
package production
