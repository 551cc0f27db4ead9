package chart

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// realKubelet is one machine with a kubelet, containerd, runc and kube-proxy. It pulls no image.
type realKubelet struct {
	*kubernetes
	customers *os.File // the network namespace of a pod that has no other job
}

// findRealKubelet returns the directory of the CNI plugins, or says what the machine lacks.
func findRealKubelet() (plugins string, err error) {
	for _, tool := range strings.Fields("kubelet kube-proxy ctr runc iptables containerd") {
		if plugins, err = exec.LookPath(tool); err != nil {
			return "", err
		}
	}
	plugins = filepath.Join(plugins, "../../lib/cni") // Debian's layout, whether installed or unpacked
	// Without br_netfilter, a response from one pod to another bypasses the rules of the Service.
	for _, file := range []string{plugins + "/bridge", "/proc/sys/net/bridge/bridge-nf-call-iptables"} {
		if _, err := os.Stat(file); err != nil {
			return "", err
		}
	}
	return plugins, nil
}

// hideMachine replaces everything that the kubelet, containerd and kube-proxy would otherwise
// change for the whole machine.
func (k *kubernetes) hideMachine() {
	k.sh(`[ $PPID = 1 ] # only in the namespaces of isolate
		echo machine >/proc/sys/kernel/hostname
		mkdir lib log; mount --bind lib /var/lib; mount --bind log /var/log
		mount --bind /dev/null /dev/kmsg # or the kubelet reports the OOM kills of the whole machine

		# In a cgroup namespace, a new mount of a hierarchy shows only our subtree.
		umount -R /sys; mount -t sysfs sysfs /sys; mount -o remount,bind,ro /sys; mount -t tmpfs none /sys/fs/cgroup
		for controllers in $(cut -d: -f2 /proc/self/cgroup); do
			dir=/sys/fs/cgroup/${controllers#name=}
			mkdir $dir; mount -t cgroup -o $(echo $controllers | sed s/^name=/none,name=/) cgroup $dir
		done

		# Only /proc/sys/net belongs to a namespace. The kubelet insists on six other values, so it reads them from plain files.
		mount --bind /proc/sys /proc/sys; mount --bind /proc/sys/net /proc/sys/net; mount -o remount,bind,ro /proc/sys
		for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
			kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
			file=$(mktemp /run/sysctl.XXXX); echo ${setting#*=} >$file; mount --bind -o ro $file /proc/sys/${setting%=*}
		done
		mount --make-rshared / # for the kubelet's volumes; these mounts have no peers outside this namespace`)
}

const (
	podNetwork = `{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "pods", "isDefaultGateway": true,
	"hairpinMode": true, "ipam": {"type": "host-local", "ranges": [[{"subnet": "10.244.0.0/16", "gateway": "` + gateway + `"}]]}}]}`

	containerdConfig = `version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs", "io.containerd.snapshotter.v1.btrfs",
  "io.containerd.snapshotter.v1.devmapper", "io.containerd.snapshotter.v1.zfs"]
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "` + pauseImage + `"
  restrict_oom_score_adj = true
  disable_apparmor = true
  cni = {bin_dir = %q, conf_dir = %q}`

	// Eviction and the collection of images are off, because both would react to the whole
	// machine's disk and memory.
	kubeletConfig = `apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDNS: [` + gateway + `]
clusterDomain: cluster.local
resolvConf: ""
cgroupDriver: cgroupfs
enforceNodeAllocatable: [none]
protectKernelDefaults: true
failSwapOn: false
oomScoreAdj: %s
maxOpenFiles: %s
evictionHard: {memory.available: 0%%, nodefs.available: 0%%, nodefs.inodesFree: 0%%, imagefs.available: 0%%, imagefs.inodesFree: 0%%}
imageGCHighThresholdPercent: 100
volumePluginDir: /var/lib/flex
syncFrequency: 10s # how soon a pod gets a changed ConfigMap; by default a minute`

	pauseImage = "localhost/pause:1"
)

func startRealKubelet(k *kubernetes, images map[string]string) *realKubelet {
	plugins, err := findRealKubelet()
	k.must(err)
	// No process of the cluster gets more protection from the OOM killer than the test has.
	oomScore := strings.TrimSpace(k.sh("cat /proc/self/oom_score_adj"))
	k.sh(`mkdir cni; echo "$1" >cni/pods.conflist; echo "$2" >containerd.toml; echo "$3" >kubelet.yaml; ip route add 10.96.0.0/16 dev pods`,
		podNetwork, fmt.Sprintf(containerdConfig, plugins, k.dir+"/cni"), fmt.Sprintf(kubeletConfig, oomScore, k.sh("ulimit -Hn")))

	l := &realKubelet{kubernetes: k}
	k.daemon("containerd --config containerd.toml")
	k.await("containerd runs", "ctr version")
	l.importImage(pauseImage, k.imageRoot(strings.TrimSpace(k.sh("command -v sleep"))), "/usr/bin/sleep", "infinity")
	for name, root := range images {
		l.importImage(name, root, "/usr/bin/openclaw-edge")
	}
	k.daemon("kubelet --config kubelet.yaml --kubeconfig kubeconfig --node-ip " + gateway)
	// The zeros leave the connection tracker's settings alone.
	k.daemon(`kube-proxy --kubeconfig kubeconfig --proxy-mode iptables --cluster-cidr 10.244.0.0/16 --oom-score-adj ` + oomScore + `
		--conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0`)
	k.await("the kubelet is ready", "kubectl wait --for condition=Ready node/machine")

	k.await("the customers have a pod", "kubectl run -n kube-public customers --image "+pauseImage)
	k.await("that pod runs", "kubectl wait -n kube-public --for condition=Ready pod/customers")
	l.customers, err = os.Open(strings.TrimSpace(k.sh("ls /run/netns/*"))) // it is the only pod so far
	k.must(err)

	var running sync.WaitGroup
	k.Cleanup(running.Wait)
	running.Go(l.keepLogs)
	return l
}

// importImage gives containerd an image with the user and the environment of the shipped Containerfile.
func (l *realKubelet) importImage(name, root string, entrypoint ...string) {
	config, err := json.Marshal(map[string]any{
		"User": "65532:65532", "Entrypoint": entrypoint, "Env": imageEnvironment, "Volumes": map[string]any{"/var/lib/openclaw-edge": struct{}{}},
	})
	l.must(err)
	l.sh(`cd $(mktemp -d); tar -C $2 --numeric-owner -cf layer.tar .
		printf '{"os": "linux", "architecture": "%s", "config": %s, "rootfs": {"type": "layers", "diff_ids": ["sha256:%.64s"]}}' \
			$3 "$4" "$(sha256sum layer.tar)" >config.json
		printf '[{"Config": "config.json", "RepoTags": ["%s"], "Layers": ["layer.tar"]}]' $1 >manifest.json
		tar -c * | ctr -n k8s.io images import -`, name, root, runtime.GOARCH, string(config))
}

// keepLogs links the nodes' logs into the cluster's directory, because the kubelet deletes them
// with their pods.
func (l *realKubelet) keepLogs() {
	for ; l.Context().Err() == nil; time.Sleep(500 * time.Millisecond) {
		logs, _ := filepath.Glob(l.dir + "/log/pods/default_openclaw-edge-?_*/*/*.log")
		for _, log := range logs {
			name := strings.ReplaceAll(strings.TrimPrefix(log, l.dir+"/log/pods/default_"), "/", "_")
			_ = os.Link(log, filepath.Join(l.dir, name)) // it mostly exists
		}
	}
}

// dial opens a socket in the customers' pod, so its packets take the same path as those of a
// program there.
func (l *realKubelet) dial(ctx context.Context) (conn net.Conn, err error) {
	service, err := l.api.Services("default").Get(ctx, "openclaw-edge", meta.GetOptions{})
	if err != nil {
		return nil, err
	}
	var dialing sync.WaitGroup
	dialing.Go(func() {
		runtime.LockOSThread() // and never unlock it, so that the thread ends with this goroutine
		if err = unix.Setns(int(l.customers.Fd()), unix.CLONE_NEWNET); err == nil {
			conn, err = new(net.Dialer).DialContext(ctx, "tcp", service.Spec.ClusterIP+":8080")
		}
	})
	dialing.Wait()
	return conn, err
}
