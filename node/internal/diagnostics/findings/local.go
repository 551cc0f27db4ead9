package findings

import (
	"fmt"
	"time"

	"github.com/openclaw/edge/node/api"
)

// missedSnapshots is the number of intervals without a snapshot at which data counts as being at risk.
const missedSnapshots = 6

func (d *diagnosis) checkStores(isStarted bool) {
	overdue := missedSnapshots * d.SnapshotEvery
	old := finding{
		id: "snapshot_too_old", severity: critical, alert: "OpenClawSnapshotTooOld", nodes: []string{d.Node},
		action: "do not restart this node, because recent usage is only in its memory; run openclaw-edge snapshot for the reason",
	}
	switch {
	case overdue == 0 || !isStarted:
	case d.DiskAge > 0 && d.DiskAge <= overdue && (d.SnapshotAge == 0 || d.SnapshotAge > overdue):
		old.problem = "the shared stores lack a recent snapshot; this node's disk has one, so usage is at risk only if all nodes lose their disks"
		old.action = "keep the data directories until a store works again; run openclaw-edge snapshot for the reason"
		old.after = settling
		if d.SnapshotAge == 0 {
			old.after = overdue
		}
		d.add(old)
	case d.SnapshotAge == 0:
		old.problem, old.after = "there is no snapshot yet, so all usage is lost if all nodes crash now", overdue
		d.add(old)
	case d.SnapshotAge > overdue:
		old.problem, old.after = "the latest snapshot is too old, and the usage since then is lost if all nodes crash now", settling
		d.add(old)
	}
	for i, store := range d.Stores {
		if !store.Healthy {
			d.add(d.failingStore(store, d.storeError(i)))
		}
	}
	if cause, remedy := d.Gap.Explain(); cause != "" {
		d.add(finding{
			id: "data_incomplete", severity: warning, nodes: []string{d.Node},
			problem: "data may be missing, because " + cause,
			action:  "exports fail until the data arrives, which needs no restart; if this lasts, " + remedy,
		})
	}
	if isStarted && len(d.UnknownWriters) > 0 {
		d.add(finding{
			id: "unknown_writers", severity: warning, nodes: d.UnknownWriters,
			problem: "the stores have values of " + list(d.UnknownWriters) +
				", which this cluster does not know as members, and each start merges their usage and " +
				"customers; they come from earlier nodes that had no lasting disk, or from another cluster that shares a store",
			action: "give another cluster its own Redis database or KV namespace; for each node that is gone, run: openclaw-edge forget NAME",
		})
	}
}

// storeError returns the last error of the store with this index in State.Stores.
func (s *State) storeError(i int) string {
	if i >= len(s.StoreErrors) || s.StoreErrors[i] == "" {
		return "the log has the error"
	}
	return s.StoreErrors[i]
}

func (s *State) failingStore(store api.StoreHealth, failure string) finding {
	f := finding{
		id: store.Role + "_store_failing", severity: warning, nodes: []string{s.Node}, isLogged: true,
		problem: fmt.Sprintf("the %s store, %s, is failing", store.Role, store.Name),
		action:  failure + "; once that is repaired, this node uses the store again within about a minute",
	}
	switch {
	case store.Role == "fallback":
		f.alert = "OpenClawReconcileStale"
		if s.Stores[0].Healthy {
			f.problem += ", so no shared store would take snapshots if " + s.Stores[0].Name + " failed"
		}
	case store.Role == "primary" && s.UsesFallback:
		f.alert = "OpenClawStoreFallbackActive"
		f.problem += ", so snapshots go to " + s.Stores[1].Name
		f.action = failure + "; once the store recovers, the data is copied back automatically"
	}
	if store.Name != "the disk" {
		f.action += "; if " + store.Name + " is gone for good, remove it from persist in the config of every node, and restart them"
	}
	return f
}

var limitsWithheld = finding{
	id: "limits_withheld", severity: warning, after: settling,
	problem: "this node enforces its new limits, but has not sent them to other nodes, because it started with a new config file and has no majority",
	action:  "it sends them a few seconds after it reaches a majority, or a node with older limits; to change a node that it does not reach, reload the file there",
}

// LimitsWithheld returns the warning for a reload whose limits do not spread yet.
func LimitsWithheld() string { return limitsWithheld.String() }

// checkSettings reports what an operator has configured or switched on this node.
func (d *diagnosis) checkSettings() {
	add := func(applies bool, f finding) {
		if applies {
			f.nodes, f.isLogged = []string{d.Node}, true
			d.add(f)
		}
	}
	add(d.RefillPaused, finding{
		id: "refill_paused", severity: critical, alert: "OpenClawTokenBucketRefillLow",
		problem: "refill is paused on this node, so it denies requests once its buckets are empty", action: "to end that, run: openclaw-edge refill resume",
	})
	add(d.FileRejected, finding{
		id: "config_rejected", severity: warning, alert: "OpenClawReloadFailed",
		problem: "the config file could not be loaded, so the previous config remains active", action: "the log says why, and what to do",
	})
	restart := "restart one node at a time, and wait until it is ready"
	drift := "copy the latest file to this node; if this file is the latest, raise its version and reload"
	if d.FileRejected {
		restart = "correct the file first, or the node may not start again"
		drift = "correct the file as the finding config_rejected says, or copy the latest file to this node"
	}
	add(len(d.NeedRestart) > 0, finding{
		id: "restart_pending", severity: warning,
		problem: "changes to the config file are not active until this node restarts: " + list(d.NeedRestart),
		action:  restart,
	})
	add(d.WithholdsLimits, limitsWithheld)
	add(len(d.Drift) > 0, finding{
		id: "config_drift", severity: warning, alert: "OpenClawConfigDrift", after: 10 * time.Second,
		problem: "this node's config file differs from the active limits: " + list(d.Drift),
		action:  drift,
	})
	add(d.HasJWTProblems, finding{
		id: "jwt", severity: warning, alert: "OpenClawJWTMismatch",
		problem: "some JSON Web Tokens do not count, or may stop counting, and their users are then limited as anonymous", action: "the log has the reason",
	})
	add(d.Failover && !d.HasBackups, finding{
		id: "failover", severity: warning,
		problem: "backup buckets are enabled, but that has no effect, because no limit has a backup",
		action:  "add backup to the limits that must keep serving",
	})
	add(d.Failover && d.HasBackups, finding{
		id: "failover", severity: warning,
		problem: "backup buckets are enabled, and admit requests in addition to the limits", action: "they are disabled automatically after an hour",
	})
}
