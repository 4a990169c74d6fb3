package main

import (
	"sync"

	"github.com/cloudnativelabs/kube-router/v2/pkg/controllers/netpol"
	"github.com/cloudnativelabs/kube-router/v2/pkg/healthcheck"
	"github.com/cloudnativelabs/kube-router/v2/pkg/options"
	"github.com/cloudnativelabs/kube-router/v2/pkg/svcip"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/clientcmd"
)

// policyInformers implements netpol.Informers.
type policyInformers struct{ pods, namespaces, policies cache.SharedIndexInformer }

func (i policyInformers) Pods() cache.SharedIndexInformer            { return i.pods }
func (i policyInformers) Namespaces() cache.SharedIndexInformer      { return i.namespaces }
func (i policyInformers) NetworkPolicies() cache.SharedIndexInformer { return i.policies }

// enforcePolicies runs kube-router's NetworkPolicy controller for one node, as
// k3s does: policies KUBECONFIG NODE. It needs iptables and ipset.
func enforcePolicies(args []string) error {
	connection, err := clientcmd.BuildConfigFromFlags("", args[0])
	if err != nil {
		return err
	}
	client, err := kubernetes.NewForConfig(connection)
	if err != nil {
		return err
	}
	config := options.NewKubeRouterConfig()
	config.HostnameOverride, config.EnableIPv4 = args[1], true
	ranges, err := svcip.NewValidator(svcip.Config{ClusterIPCIDRs: config.ClusterIPCIDRs, EnableIPv4: true})
	if err != nil {
		return err
	}
	iptables, ipsets, err := netpol.NewIPTablesHandlers(config)
	if err != nil {
		return err
	}
	factory := informers.NewSharedInformerFactory(client, 0)
	sources := policyInformers{
		pods:       factory.Core().V1().Pods().Informer(),
		namespaces: factory.Core().V1().Namespaces().Informer(),
		policies:   factory.Networking().V1().NetworkPolicies().Informer(),
	}
	never := make(chan struct{})
	factory.Start(never)
	factory.WaitForCacheSync(never)
	controller, err := netpol.NewNetworkPolicyController(
		client, config, sources, &sync.Mutex{}, nil, iptables, ipsets, ranges, nil)
	if err != nil {
		return err
	}
	heartbeats := make(chan *healthcheck.ControllerHeartbeat)
	go func() {
		for range heartbeats { // the controller blocks until each is received
		}
	}()
	var running sync.WaitGroup
	running.Add(1)
	controller.Run(heartbeats, never, &running)
	return nil
}
