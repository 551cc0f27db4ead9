// Package release checks compatibility with the released commits, 667cf90 and c8671d2. Programs written against either keep working, and
// data stored by either opens completely.
//
//	what must keep working              test                                       what was released
//	disks, Redis and Cloudflare KV      TestWhatWasStoredOpensWhole                testdata/stored/COMMIT
//	routes, Redis commands, metrics,    TestARunningNodeKeepsItsSurface            testdata/surface/COMMIT
//	file names, exit codes
//	commands and flags                  TestCommandsKeepTheirFlags                 testdata/surface/COMMIT/commands.txt
//	every importable Go package         TestGoProgramsStillCompile                 testdata/surface/COMMIT/go.txt
//	configs                             TestConfigsAreAccepted                     testdata/configs.txtar
//	clusters during an upgrade          TestRollingUpgrade                         the commit itself, built from the git history
//	                                    TestRollingUpgradeKeepsAccounts
//	                                    TestUncheckedSettingsWorkInAMixedCluster
//
// Additions are fine: the tests only look for what was there. The golden files of crdt, gossip and persist hold the bytes of frames and
// of stored segments.
package release
