// Package release checks the promise about releases that README.md describes: whatever follows the
// last release's manual keeps working, its clusters upgrade and roll back node by node, and the
// data that any release has stored opens completely.
//
//	what must keep working              test                                       what was released
//	disks, Redis, KV and backups        TestWhatWasStoredOpensWhole                testdata/stored/COMMIT
//	routes, Redis commands, metrics,    TestARunningNodeKeepsItsSurface            testdata/surface/COMMIT
//	file names, exit codes
//	commands and flags                  TestCommandsKeepTheirFlags                 testdata/surface/COMMIT/commands.txt
//	the Go names in the manual          TestGoProgramsStillCompile                 testdata/surface/COMMIT/go.txt
//	its npm and Python names            TestClientPackagesKeepTheirNames           testdata/surface/COMMIT/npm.txt, python.txt
//	configs                             TestConfigsAreAccepted                     testdata/configs.txtar
//	clusters during an upgrade          TestRollingUpgrade                         the last release, built from the git history
//	                                    TestRollingUpgradeKeepsAccounts
//	                                    TestRollingUpgradeKeepsPrepaidBalances
//	                                    TestStrictLimitsSurviveUpgradesAndRollbacks
//	                                    TestReleasesShareTheRaftLog
//	                                    TestMinVersionIsWhatTheLastReleaseAnnounces
//	                                    TestLedgerSurvivesAnUpgradeARollbackAndAnotherUpgrade
//
// The golden files of crdt, gossip and persist hold the bytes of frames and of stored segments.
package release
