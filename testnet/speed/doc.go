// Package speed compares a node with the fastest programs of their kind. The two run alternately,
// and the result is their ratio, because noise on the machine slows both down alike. CI does not
// run the benchmarks:
//
//	go test ./testnet/speed -run '^$' -bench . -benchtime 1x
//
//	BenchmarkCalls           every feature through every interface, beside Redis. Needs redis-server, taskset, Node.js and Python
//	BenchmarkRefusedTakes    takes in one process, beside sethvargo/go-limiter
//	BenchmarkHTTP            checks and takes, beside nginx's limit_req. Needs nginx, wrk and taskset. -rounds 3 shortens it
//	BenchmarkProxied         nginx and a node together, with the shipped files, beside limit_req. Needs the same programs
//	BenchmarkDuringSnapshot  latencies while a million buckets are saved, beside those of the same node when it rests
//	BenchmarkIdle            CPU time of idle clusters, beside another build. Needs its path in OPENCLAW_BASELINE
//	BenchmarkSmallBuckets    CPU time of three nodes that send takes at once, beside that build
//	BenchmarkMemory          peak resident memory of three nodes with a million keys. -keys 250000 shortens it
//	BenchmarkHeapGrowth      CPU time of three nodes with those keys, beside nodes with GOGC=100 or the build in OPENCLAW_BASELINE
package speed
