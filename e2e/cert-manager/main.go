// Command cert-manager runs cert-manager's controllers for requests and CA issuers, with the cluster of KUBECONFIG.
// cert-manager's own main package is not published as a Go module, so this one starts the controllers.
package main

import (
	"context"
	"flag"
	"log"
	"os"

	"github.com/cert-manager/cert-manager/pkg/controller"
	"github.com/cert-manager/cert-manager/pkg/controller/certificaterequests/approver"
	"github.com/cert-manager/cert-manager/pkg/controller/certificaterequests/ca"
	"github.com/cert-manager/cert-manager/pkg/controller/clusterissuers"
	"github.com/cert-manager/cert-manager/pkg/controller/issuers"
	_ "github.com/cert-manager/cert-manager/pkg/issuer/ca"
)

func main() {
	namespace := flag.String("cluster-resource-namespace", "cert-manager", "where ClusterIssuers find their Secrets")
	approves := flag.Bool("approve", true, "approve every request, as a default installation does")
	flag.Parse()

	ctx := context.Background()
	factory := must(controller.NewContextFactory(ctx, controller.ContextOptions{
		Kubeconfig:    os.Getenv("KUBECONFIG"),
		IssuerOptions: controller.IssuerOptions{ClusterResourceNamespace: *namespace},
	}))
	names := []string{issuers.ControllerName, clusterissuers.ControllerName, ca.CRControllerName}
	if *approves {
		names = append(names, approver.ControllerName)
	}
	ended := make(chan error)
	for _, name := range names {
		each := must(controller.Known()[name](factory))
		go func() { ended <- each.Run(2, ctx) }()
	}
	shared := must(factory.Build())
	shared.SharedInformerFactory.Start(ctx.Done())
	shared.KubeSharedInformerFactory.Start(ctx.Done())
	log.Fatal("a controller has ended: ", <-ended)
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
