// Package shop is the load of `upkeep local --demo`: a small shop that uses a cluster as real programs do.
//
//	config/    settings; the workers watch config/packing, and rest while it is "off"
//	election/  a key for each worker, of which the oldest leads
//	queue/     the orders that wait
//	report     a summary, which only the leader writes
//	workers/   what each worker does; like its key in election/, this one ends with its lease
//	zip/       large values that fill the history; their name sorts last, so they appear below the others
//
// The user may raise an alarm, end the members or change any key. So a client that gets an error tries again later.
package shop

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

const (
	round          = 20 * time.Minute
	requestTimeout = time.Minute

	// Each round adds an order, and further ones if the queue is shorter than shortQueue.
	shortQueue, fullQueue = 4, 12

	photoBytes   = 512 << 10
	catalogBytes = 128 << 10
	// Each round overwrites the catalog. In the second of every six hours, an import does so more often.
	catalogPuts, catalogPutsOfImport = 2, 12
)

var goods = []string{"tea", "honey", "bread", "cheese", "olives"}

// Run runs the shop until ctx ends. connect returns a client of a member, or of another one if it is down.
func Run(ctx context.Context, connect func(member int) *clientv3.Client) {
	var workers sync.WaitGroup
	defer workers.Wait()
	for number := 1; number <= 3; number++ {
		workers.Go(func() { work(ctx, connect, number) })
	}
	var o office
	for elapsed := time.Duration(0); ctx.Err() == nil; elapsed += round {
		_ = o.runRound(ctx, connect(1), elapsed) // the next round tries again
		_ = routine.Sleep(ctx, round)            // the loop checks ctx
	}
}

// office writes the settings, the orders and the files.
type office struct{ orders int }

func (o *office) runRound(ctx context.Context, c *clientv3.Client, elapsed time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	found, err := c.Txn(ctx).Then(count("zip/photos"), count("queue/")).Commit()
	if err != nil {
		return err
	}
	var puts []clientv3.Op
	if found.Responses[0].GetResponseRange().Count == 0 { // also after a reset
		puts = opening()
	}
	hour, catalogs := int(elapsed/time.Hour), catalogPuts
	if hour%6 == 1 {
		catalogs = catalogPutsOfImport
	}
	for range catalogs {
		puts = append(puts, putFile("zip/catalog", fmt.Sprint("catalog of hour ", hour), catalogBytes))
	}
	if elapsed%time.Hour == 0 {
		puts = append(puts, clientv3.OpPut("config/offer", goods[hour%len(goods)]))
	}
	waiting := found.Responses[1].GetResponseRange().Count
	for range min(max(shortQueue-waiting, 1), fullQueue-waiting) {
		o.orders++
		order := fmt.Sprintf("%d kg of %s", 1+o.orders%3, goods[o.orders%len(goods)])
		puts = append(puts, clientv3.OpPut(fmt.Sprintf("queue/%04d", o.orders), order))
	}
	for _, put := range puts {
		if _, err := c.Do(ctx, put); err != nil {
			return err
		}
	}
	return nil
}

// opening returns the puts for an empty store.
func opening() []clientv3.Op {
	puts := []clientv3.Op{clientv3.OpPut("config/currency", "EUR"), clientv3.OpPut(packingKey, "on")}
	for _, name := range goods {
		puts = append(puts, putFile("zip/photos-"+name, "photos of "+name, photoBytes))
	}
	return puts
}

func count(prefix string) clientv3.Op {
	return clientv3.OpGet(prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
}

// putFile returns the put of a title that is padded to a size.
func putFile(key, title string, size int) clientv3.Op {
	return clientv3.OpPut(key, title+strings.Repeat(" ", size-len(title)))
}
