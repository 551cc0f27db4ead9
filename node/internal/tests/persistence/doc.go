// Package persistence tests snapshots, the journal and backups, with crashes and with stores that
// lag, hang or fail.
package persistence
