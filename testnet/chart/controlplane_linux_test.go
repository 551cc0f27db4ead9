package chart

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	corev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
)

const gateway = "10.244.0.1" // the address of the bridge between the pods, where CoreDNS and the kubelet listen

// imageEnvironment is that of the shipped Containerfile.
var imageEnvironment = []string{"PATH=/usr/bin", "OPENCLAW_HTTP=:8080", "OPENCLAW_GRPC=:8081", "OPENCLAW_DATA_DIR=/var/lib/openclaw-edge"}

// kubernetes is a real control plane with CoreDNS, and a kubelet. Its namespace default enforces
// the Pod Security level restricted, and a ResourceQuota. With the real kubelet and its stand-in
// alike, kubectl exec works, and dir keeps the nodes' logs as POD*.log.
type kubernetes struct {
	*testing.T
	dir string // is not removed by the test itself, because it has mounts
	api *corev1.CoreV1Client
	// dialService connects to the HTTP port of the chart's Service.
	dialService func(context.Context) (net.Conn, error)
}

// startKubernetes needs a test that isolate has started. images maps the name of each image to its
// program.
func startKubernetes(t *testing.T, images map[string]string) *kubernetes {
	t.Helper()
	k, token := &kubernetes{T: t, dir: os.TempDir()}, rand.Text()
	t.Setenv("KUBECONFIG", k.dir+"/kubeconfig")
	t.Setenv("HOME", k.dir)
	k.sh("mount -t tmpfs none /run")
	isReal := os.Getenv(kubeletFlag) == "real"
	if isReal {
		k.hideMachine()
	}
	k.sh(`ip link set lo up
		ip link add pods address 02:00:00:00:00:01 type bridge; ip addr add $1/16 dev pods; ip link set pods up
		openssl ecparam -name prime256v1 -genkey -noout -out api.key
		openssl req -new -x509 -key api.key -subj /CN=api -addext subjectAltName=IP:127.0.0.1 -out api.crt
		echo $2,admin,admin,system:masters >tokens.csv
		kubectl config set-cluster test --server https://127.0.0.1:6443 --certificate-authority api.crt
		kubectl config set-credentials test --token $2
		kubectl config set-context test --cluster test --user test; kubectl config use-context test
		printf '. {\n bind %s\n kubernetes cluster.local {\n  kubeconfig kubeconfig test\n  ttl 30\n }\n cache 30\n}\n' $1 >Corefile`, gateway, token)

	k.daemon("etcd --data-dir /run/etcd")
	k.daemon(`kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address 127.0.0.1 --advertise-address ` + gateway + `
		--token-auth-file tokens.csv --tls-cert-file api.crt --tls-private-key-file api.key --service-cluster-ip-range 10.96.0.0/16
		--service-account-issuer https://test --service-account-key-file api.key --service-account-signing-key-file api.key
		--disable-admission-plugins TaintNodesByCondition --kubelet-preferred-address-types InternalIP`)
	var err error
	k.api, err = corev1.NewForConfig(&rest.Config{
		Host: "https://127.0.0.1:6443", BearerToken: token, QPS: -1, TLSClientConfig: rest.TLSClientConfig{CAFile: k.dir + "/api.crt"},
	})
	if err != nil {
		t.Fatal(err)
	}
	k.eventually("the API server is ready", func() error { return k.api.RESTClient().Get().AbsPath("/readyz").Do(t.Context()).Error() })
	k.daemon(`kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 --controllers *,-node-lifecycle-controller
		--flex-volume-plugin-dir /run/flex`)
	k.daemon("kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0")
	k.daemon("coredns") // as with kubeadm's settings, it remembers missing names for 30 s
	k.eventually("the controllers run", func() error {
		_, err := k.api.ServiceAccounts("default").Get(t.Context(), "default", meta.GetOptions{})
		return err
	})
	k.sh(`kubectl label namespace default pod-security.kubernetes.io/enforce=restricted
		kubectl create quota all --hard requests.cpu=600m,requests.memory=1536Mi`)
	k.createVolumes()

	roots := map[string]string{}
	for name, program := range images {
		roots[name] = k.imageRoot(program)
	}
	if isReal {
		k.dialService = startRealKubelet(k, roots).dial
	} else {
		k.dialService = startStandIn(k, roots).dial
	}
	return k
}

// createVolumes offers empty directories of root. They are local volumes, because a kubelet applies
// fsGroup to those, as to a cloud's disks.
func (k *kubernetes) createVolumes() {
	anywhere := []core.NodeSelectorTerm{{MatchExpressions: []core.NodeSelectorRequirement{{Key: core.LabelHostname, Operator: core.NodeSelectorOpExists}}}}
	for i := range 12 {
		name := fmt.Sprint("volume-", i)
		k.sh("mkdir $1; mkdir -m 700 $1/lost+found", name)
		_, err := k.api.PersistentVolumes().Create(k.Context(), &core.PersistentVolume{ObjectMeta: meta.ObjectMeta{Name: name}, Spec: core.PersistentVolumeSpec{
			Capacity:               core.ResourceList{"storage": resource.MustParse("1Gi")},
			AccessModes:            []core.PersistentVolumeAccessMode{core.ReadWriteOnce},
			PersistentVolumeSource: core.PersistentVolumeSource{Local: &core.LocalVolumeSource{Path: k.dir + "/" + name}},
			NodeAffinity:           &core.VolumeNodeAffinity{Required: &core.NodeSelector{NodeSelectorTerms: anywhere}},
		}}, meta.CreateOptions{})
		k.must(err)
	}
}

// imageRoot returns a new directory with the layout of the shipped image. It also has the program's
// libraries, for a build with cgo.
func (k *kubernetes) imageRoot(program string) string {
	return k.sh(`root=$(mktemp -d); chmod 755 $root
		install -D -t $root/usr/bin $1; install -d -o 65532 -g 65532 $root/var/lib/openclaw-edge
		for library in $(ldd $1 2>/dev/null | grep -o '/[^ ]*'); do install -D $library $root$library; done
		printf %s $root`, program)
}

// daemon starts a program that ends with the PID namespace.
func (k *kubernetes) daemon(line string) {
	words := strings.Fields(line)
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Dir = k.dir
	k.must(cmd.Start())
}

func (k *kubernetes) must(err error) {
	k.Helper()
	if err != nil {
		k.Fatal(err)
	}
}

// try runs a shell script in the cluster's directory.
func (k *kubernetes) try(script string, args ...string) (string, error) {
	cmd := exec.Command("sh", append([]string{"-ec", script, "sh"}, args...)...)
	cmd.Dir = k.dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s %q: %w\n%s", script, args, err, out)
	}
	return string(out), err
}

func (k *kubernetes) sh(script string, args ...string) string {
	k.Helper()
	out, err := k.try(script, args...)
	k.must(err)
	return out
}

// await repeats a script until it succeeds.
func (k *kubernetes) await(what, script string) {
	k.Helper()
	k.eventually(what, func() error {
		_, err := k.try(script)
		return err
	})
}

func (k *kubernetes) eventually(what string, attempt func() error) {
	k.Helper()
	ctx, cancel := context.WithTimeout(k.Context(), 4*time.Minute)
	defer cancel()
	for err := attempt(); err != nil; err = attempt() {
		if ctx.Err() != nil {
			k.Fatalf("waiting until %s: %v", what, err)
		}
		time.Sleep(500 * time.Millisecond)
	}
}
