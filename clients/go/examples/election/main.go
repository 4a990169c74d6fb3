package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	rhea "rhea/clients/go"
	"time"
)

func main() { // election URL NAME
	kv, err := rhea.New(rhea.Config{Endpoints: os.Args[1:2]})
	for err == nil || errors.Is(err, rhea.ErrLeaseLost) {
		err = kv.Lead(context.Background(), "scheduler", os.Args[2], 4*time.Second, func(ctx context.Context, lock *rhea.Lock) error {
			state := rhea.Put{Key: "scheduler/state", Value: fmt.Appendf(nil, "%d %s", lock.Token, os.Args[2])}
			if _, err := kv.Commit(ctx, rhea.Txn{Checks: []rhea.Check{lock.Check()}, Puts: []rhea.Put{state}}); err != nil {
				return err
			}
			<-ctx.Done() // until the leadership is lost
			return nil
		})
	}
	panic(err)
}
