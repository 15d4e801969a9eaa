package executor

import (
	"context"
	"fmt"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// scheduleOf returns the replicated schedule as a member has applied it.
func (v *ClusterView) scheduleOf(ctx context.Context, id uint64) (*schedulepb.State, error) {
	if id == v.self.ID {
		return v.self.Schedule.Now(), nil
	}
	conn, err := v.self.Transport.Conn(id)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, figuresTimeout)
	defer cancel()
	answer, err := peerpb.NewPeerClient(conn).Schedule(ctx, &peerpb.ScheduleRequest{Replicated: true})
	return answer.GetSchedule(), err
}

// AwaitTask returns an error unless every member has a task open within the request timeout.
func (v *ClusterView) AwaitTask(ctx context.Context, task uint64) error {
	for _, one := range v.self.Cluster.Members() {
		for end := time.Now().Add(v.self.Config.RequestTimeout()); ; {
			s, _ := v.scheduleOf(ctx, one.ID) // an error ends with the timeout
			if s.GetOpen().GetSequence() == task {
				break
			}
			if routine.Sleep(ctx, 100*time.Millisecond) != nil || time.Now().After(end) {
				return fmt.Errorf("%s has not confirmed the maintenance task, because it lags or has another "+
					"schedule: try again; if the error remains, restart the members one by one", one.Name)
			}
		}
	}
	return nil
}
