package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"go.uber.org/zap"
)

const (
	alarmNoSpace = "NOSPACE"
	alarmCorrupt = "CORRUPT"
)

func (c Config) handleHealth(mux *http.ServeMux) {
	if c.Metrics != nil {
		mux.Handle("/metrics", c.Metrics)
	}
	mux.HandleFunc("/health", c.health)
	serializable := check{"serializable_read", func(ctx context.Context) error { return c.State.Read(ctx, false) }}
	c.handleChecks(mux, "livez", serializable)
	c.handleChecks(mux, "readyz",
		check{"data_corruption", func(context.Context) error {
			if slices.Contains(c.State.Alarms(), alarmCorrupt) {
				return errors.New("alarm activated: CORRUPT")
			}
			return nil
		}},
		serializable,
		check{"linearizable_read", func(ctx context.Context) error { return c.State.Read(ctx, true) }},
		check{"non_learner", func(context.Context) error {
			if c.State.IsLearner() {
				return errors.New("not supported for learner")
			}
			return nil
		}},
	)
}

// WaitingHandler answers for a process that has no running member yet, because it waits for other machines or copies their data. The process is
// alive, but neither ready nor healthy.
func WaitingHandler() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/livez" {
			http.Error(w, "this member has not started yet; its log says what it waits for", http.StatusServiceUnavailable)
			return
		}
		_, _ = fmt.Fprintln(w, "ok")
	})
}

// health returns a single result for all checks, for load balancers. An example is /health?serializable=true&exclude=NOSPACE.
func (c Config) health(w http.ResponseWriter, r *http.Request) {
	if !onlyGet(w, r) {
		return
	}
	reason := c.unhealthy(r)
	c.Counters.HealthChecked(reason == "")
	body, _ := json.Marshal(struct { // strings can always be encoded
		Health string `json:"health"`
		Reason string `json:"reason"`
	}{fmt.Sprint(reason == ""), reason})
	if reason != "" {
		c.Logger.Warn("/health error", zap.ByteString("output", body),
			zap.Int("status-code", http.StatusServiceUnavailable))
		http.Error(w, string(body), http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	_, _ = w.Write(body)
}

// unhealthy returns the reason why the member is unhealthy, or "" if it is healthy. It logs the reason.
func (c Config) unhealthy(r *http.Request) string {
	query := r.URL.Query()
	for _, alarm := range c.State.Alarms() {
		if slices.Contains(query["exclude"], alarm) {
			continue
		}
		c.Logger.Warn("serving /health false due to an alarm", zap.String("alarm", alarm))
		if alarm == alarmNoSpace || alarm == alarmCorrupt {
			return "ALARM " + alarm
		}
		return "ALARM UNKNOWN"
	}
	serializable := query.Get("serializable") == "true"
	if !serializable && !c.State.HasLeader() {
		c.Logger.Warn("serving /health false; no leader")
		return "RAFT NO LEADER"
	}
	ctx, cancel := context.WithTimeout(r.Context(), c.Timeout)
	defer cancel()
	if err := c.State.Read(ctx, !serializable); err != nil {
		c.Logger.Warn("serving /health false; Range fails", zap.Error(err))
		return fmt.Sprintf("RANGE ERROR:%s", err)
	}
	return ""
}

// check is one health check.
type check struct {
	name string
	run  func(context.Context) error
}

// handleChecks registers two kinds of paths. /endpoint runs all checks, except those listed in the query parameter exclude. /endpoint/name
// runs only the check with that name, and ignores this parameter, as in etcd.
func (c Config) handleChecks(mux *http.ServeMux, endpoint string, checks ...check) {
	mux.HandleFunc("/"+endpoint, func(w http.ResponseWriter, r *http.Request) {
		excluded := r.URL.Query()["exclude"]
		c.run(w, r, endpoint, slices.DeleteFunc(slices.Clone(checks), func(one check) bool {
			return slices.Contains(excluded, one.name)
		}))
	})
	for _, one := range checks {
		mux.HandleFunc("/"+endpoint+"/"+one.name, func(w http.ResponseWriter, r *http.Request) {
			c.run(w, r, endpoint, []check{one})
		})
	}
}

// run executes checks and responds with the results.
func (c Config) run(w http.ResponseWriter, r *http.Request, endpoint string, checks []check) {
	if !onlyGet(w, r) {
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), c.Timeout+c.Timeout/10) // longer than the timeout of a read, so that the read returns its own error
	defer cancel()
	var lines strings.Builder
	failed := false
	for _, one := range checks {
		err := one.run(ctx)
		c.Counters.CheckDone(endpoint, one.name, err == nil)
		if err != nil {
			failed = true
			fmt.Fprintf(&lines, "[-]%s failed: %v\n", one.name, err)
		} else {
			fmt.Fprintf(&lines, "[+]%s ok\n", one.name)
		}
	}
	if failed {
		c.Logger.Error("Health check error", zap.String("path", r.URL.Path), zap.String("reason", lines.String()),
			zap.Int("status-code", http.StatusServiceUnavailable))
		http.Error(w, lines.String(), http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	if r.URL.Query().Has("verbose") {
		_, _ = fmt.Fprint(w, lines.String())
	}
	_, _ = fmt.Fprintln(w, "ok")
}
