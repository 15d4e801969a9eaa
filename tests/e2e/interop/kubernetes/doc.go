// Package kubernetes tests the chart in packaging/kubernetes on a real control plane, without a container engine.
//
// The API server, the controller manager, the scheduler, kubectl and helm are the real programs. They must be in PATH or in bin/kubernetes/bin;
// .ci/install shows how to install them. The test plays the other parts:
//
//	kubelet       starts each container as a process with namespaces of its own, runs its probes, and reports its status
//	volumes       gives each claim a directory that every node can mount, and keeps mounted Secrets and ConfigMaps up to date
//	DNS           answers from the EndpointSlices. There is no kube-proxy, so the name of a Service has the addresses of its ready pods
//	cert-manager  issues the Certificates of the chart
//
// Nothing enforces NetworkPolicies and the limits of resources.
package kubernetes
