// Package release checks compatibility with the released commits, 667cf90, c8671d2, 4ab249f,
// 58d0024, d343fc4, 5391c9f, db8ef44, 3b61665, 5c23f0f, 57bd7ac and 5f0db28. Programs written
// against any of them keep working, and the data that they stored opens completely.
//
//	what must keep working              test                                       what was released
//	disks, Redis, KV and backups        TestWhatWasStoredOpensWhole                testdata/stored/COMMIT
//	routes, Redis commands, metrics,    TestARunningNodeKeepsItsSurface            testdata/surface/COMMIT
//	file names, exit codes
//	commands and flags                  TestCommandsKeepTheirFlags                 testdata/surface/COMMIT/commands.txt
//	every importable Go package         TestGoProgramsStillCompile                 testdata/surface/COMMIT/go.txt
//	the npm and Python packages         TestClientPackagesKeepTheirNames           testdata/surface/COMMIT/npm.txt, python.txt
//	configs                             TestConfigsAreAccepted                     testdata/configs.txtar
//	clusters during an upgrade          TestRollingUpgrade                         the commit itself, built from the git history
//	                                    TestRollingUpgradeKeepsAccounts
//	                                    TestStrictLimitsSurviveUpgradesAndRollbacks
//	                                    TestReleasesShareTheRaftLog
//	                                    TestAnUpgradedClusterAdoptsVotersByReload
//	                                    TestARollbackWithVotersLeftSetKeepsStrictUsage
//	                                    TestUncheckedSettingsWorkInAMixedCluster
//
// These tests only look for what was released. TestAdditionsAreListed also requires that
// additions.txt lists each new name in the Go, npm and Python packages. The golden files of crdt,
// gossip and persist hold the bytes of frames and of stored segments.
package release
