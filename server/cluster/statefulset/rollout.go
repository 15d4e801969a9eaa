package statefulset

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"go.uber.org/zap"
)

// The names that the chart gives to the container of a member, and to the volume with its data.
const (
	containerName = "upkeep"
	volumeName    = "data"
)

// UnblockRollout deletes the pods that cannot start with an earlier template of the StatefulSet. Kubernetes creates them again with the current one.
//
// A rolling update replaces the last pod, and waits until it is ready. But no pod is ready without a majority. So if an installation names a wrong
// image, the corrected pod would wait for the others, and Kubernetes would wait for the corrected pod.
//
// UnblockRollout does nothing while any pod is ready, so it has no part in an ordinary rolling update. It deletes no pod whose member runs, and no
// data. The new pods found or join a cluster by the usual rules.
func (s *Set) UnblockRollout(ctx context.Context) {
	err := s.replaceBroken(ctx)
	if errors.Is(err, ErrRefused) && !s.rolloutRefused.Swap(true) { // after other errors, the next call tries again
		s.logger.Info("cannot replace pods that fail to start. If a rolling update waits for such pods, delete them with kubectl delete pod",
			zap.Error(err))
	}
}

func (s *Set) replaceBroken(ctx context.Context) error {
	var r rollout
	if err := s.api.call(ctx, http.MethodGet, appsGroup, "statefulsets/"+s.name, nil, &r); err != nil || !r.mayBeBlocked() {
		return err
	}
	var broken []pod
	var errs []error
	templateStarts := false
	for n := range min(r.Spec.Replicas, mostReplicas) {
		var p pod
		switch err := s.api.call(ctx, http.MethodGet, coreGroup, fmt.Sprintf("pods/%s-%d", s.name, n), nil, &p); {
		case errors.Is(err, errNotFound): // Kubernetes is about to create it
		case err != nil:
			errs = append(errs, err)
		case p.Metadata.DeletionTimestamp != "":
		case p.Metadata.Labels["controller-revision-hash"] == r.Status.UpdateRevision:
			templateStarts = templateStarts || p.container().State.Running != nil
		case n >= r.Spec.UpdateStrategy.RollingUpdate.Partition && p.isBroken():
			broken = append(broken, p)
		}
	}
	if !templateStarts {
		return errors.Join(errs...)
	}
	for _, p := range broken {
		// The preconditions protect a pod that has started or was replaced since it was read.
		options := map[string]any{"preconditions": map[string]string{"uid": p.Metadata.UID, "resourceVersion": p.Metadata.ResourceVersion}}
		switch err := s.api.call(ctx, http.MethodDelete, coreGroup, "pods/"+p.Metadata.Name, options, new(struct{})); {
		case err == nil:
			s.logger.Info("deleted a pod that cannot start with an earlier template of the StatefulSet", zap.String("pod", p.Metadata.Name))
		case !errors.Is(err, errNotFound):
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// rollout contains the fields of a StatefulSet that describe its rolling update.
type rollout struct {
	Metadata struct{ Generation int64 }
	Spec     struct {
		Replicas       int
		UpdateStrategy struct {
			// RollingUpdate is nil if the operator replaces the pods, or if a deleted pod would return with its earlier template.
			RollingUpdate *struct{ Partition int }
		}
	}
	Status struct {
		ObservedGeneration             int64
		ReadyReplicas, UpdatedReplicas int
		UpdateRevision                 string
	}
}

// mayBeBlocked reports whether a rolling update is in progress while no pod is ready.
func (r rollout) mayBeBlocked() bool {
	return r.Spec.UpdateStrategy.RollingUpdate != nil && r.Status.ObservedGeneration == r.Metadata.Generation &&
		r.Status.ReadyReplicas == 0 && r.Status.UpdatedReplicas < r.Spec.Replicas
}

// pod contains the fields of a pod that show whether its member can start.
type pod struct {
	Metadata struct {
		Name, UID, ResourceVersion, DeletionTimestamp string
		Labels                                        map[string]string
	}
	Spec struct {
		NodeName string
		Volumes  []volume
	}
	Status struct {
		Phase             string
		ContainerStatuses []containerStatus
	}
}

type volume struct {
	Name                  string
	PersistentVolumeClaim *struct{}
}

type containerStatus struct {
	Name             string
	RestartCount     int
	State, LastState struct {
		Waiting             *struct{ Reason string }
		Running, Terminated *struct{}
	}
}

// container returns the status of the member's container, or the zero value if there is none.
func (p pod) container() containerStatus {
	for _, c := range p.Status.ContainerStatuses {
		if c.Name == containerName {
			return c
		}
	}
	return containerStatus{}
}

// isBroken reports whether the member has never started in this pod, or crashes repeatedly. A member that only
// restarts, for example with its node, is not broken: its template may be the one that works.
//
// Kubernetes may lose the status of a container when its node restarts. So a pod that has a node may have data,
// whatever its status says, and counts as broken only if its volume outlives it.
func (p pod) isBroken() bool {
	isClaim := func(v volume) bool { return v.Name == volumeName && v.PersistentVolumeClaim != nil }
	hasNode := p.Spec.NodeName != "" || len(p.Status.ContainerStatuses) > 0
	switch c := p.container(); {
	case hasNode && !slices.ContainsFunc(p.Spec.Volumes, isClaim):
		return false
	case len(p.Status.ContainerStatuses) == 0:
		return p.Status.Phase == "Pending"
	case c.State.Waiting == nil:
		return false
	default:
		return c.State.Waiting.Reason == "CrashLoopBackOff" || c.RestartCount == 0 && c.LastState.Terminated == nil
	}
}
