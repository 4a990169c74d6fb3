package main

import (
	"slices"

	"github.com/anishathalye/porcupine"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// dropFailuresWithoutEffect removes the failed writes that changed nothing, which can only make the check stricter.
//
// The model tries each failed write at every later point of the history, in every order. etcd's validation removes most of them, but it
// takes a lost transaction for persisted if another request deleted one of its keys. A few of those make the search time out.
func dropFailuresWithoutEffect(clients []report.ClientReport, history []model.EtcdRequest) {
	persisted := map[model.PutOptions]bool{}
	for _, request := range history {
		for _, put := range putsOf(request) {
			persisted[put] = true
		}
	}
	for i := range clients {
		clients[i].KeyValue = slices.DeleteFunc(clients[i].KeyValue, func(operation porcupine.Operation) bool {
			request, failure := operation.Input.(model.EtcdRequest), operation.Output.(model.MaybeEtcdResponse).Error
			if failure == "" {
				return false
			}
			isLost := slices.ContainsFunc(putsOf(request), func(put model.PutOptions) bool { return !persisted[put] })
			// Nobody learns the ID of a lease whose grant failed.
			return isLost || request.Type == model.LeaseGrant || failure == rpctypes.ErrLeaseNotFound.Error()
		})
	}
}

// putsOf ignores the failure branch, in which neither kind of traffic writes.
func putsOf(request model.EtcdRequest) (puts []model.PutOptions) {
	if request.Type != model.Txn {
		return nil
	}
	for _, operation := range request.Txn.OperationsOnSuccess {
		if operation.Type == model.PutOperation {
			puts = append(puts, operation.Put)
		}
	}
	return puts
}
