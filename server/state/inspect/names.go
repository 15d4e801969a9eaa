package inspect

import (
	"bytes"
	"strings"
)

// kubernetesRoots are the prefixes under which API servers store their objects, by default and in OpenShift.
var kubernetesRoots = []string{"/registry/", "/kubernetes.io/", "/openshift.io/"}

// parts splits a name into at most limit parts, starting at the given offset, and appends the end of each part to ends. A part ends after a
// slash, or at the end of the name. A slash at the very beginning does not end a part. For Kubernetes objects, everything up to the resource
// is one part:
//
//	/config/db/url                          /config/  db/  url
//	/registry/pods/kube-system/dns          /registry/pods/  kube-system/  dns
//	/registry/services/specs/default/web    /registry/services/specs/  default/  web
//	/registry/cilium.io/ciliumnodes/n1      /registry/cilium.io/ciliumnodes/  n1
func parts(ends []int, name []byte, offset, limit int) []int {
	at := offset
	if at < len(name) && name[at] == '/' {
		at++
	}
	limit += len(ends)
	if end := resourceEnd(name); end > at {
		ends, at = append(ends, end), end
	}
	for at < len(name) && len(ends) < limit {
		slash := bytes.IndexByte(name[at:], '/')
		if slash < 0 {
			return append(ends, len(name))
		}
		at += slash + 1
		ends = append(ends, at)
	}
	return ends
}

// FirstPart returns the length of the first part of a name.
func FirstPart(name []byte) int {
	var end [1]int
	if ends := parts(end[:0], name, 0, 1); len(ends) > 0 {
		return ends[0]
	}
	return 0
}

// resourceEnd returns the offset after the resource in the name of a Kubernetes object, such as after "/registry/pods/". It returns 0 for
// all other names.
func resourceEnd(name []byte) int {
	for _, root := range kubernetesRoots {
		if len(name) < len(root) || string(name[:len(root)]) != root {
			continue
		}
		first, below, ok := bytes.Cut(name[len(root):], []byte("/"))
		if !ok {
			return 0
		}
		end := len(root) + len(first) + 1
		// The name of the resource has two parts if it begins with an API group, which contains a dot. Services also have two parts: they are
		// stored as services/specs and services/endpoints.
		if string(first) == "services" || bytes.IndexByte(first, '.') >= 0 {
			if second := bytes.IndexByte(below, '/'); second >= 0 {
				end += second + 1
			}
		}
		return end
	}
	return 0
}

// resourceNames contains the resources that Kubernetes stores under a different name from the one it shows.
var resourceNames = map[string]string{
	"minions": "nodes", "services/specs": "services", "services/endpoints": "endpoints", "controllers": "replicationcontrollers",
	"masterleases": "addresses of API servers", "ranges": "allocated addresses and ports",
}

// Label describes the keys below a prefix in the terms of Kubernetes. It returns "" for keys that are not Kubernetes objects:
//
//	/registry/pods/                      pods
//	/registry/pods/kube-system/          pods in kube-system
//	/registry/pods/kube-system/dns       pods dns in kube-system
//	/registry/minions/n1                 nodes n1
//	/registry/cilium.io/ciliumnodes/     ciliumnodes.cilium.io
func Label(prefix string) string {
	end := resourceEnd([]byte(prefix))
	if end == 0 {
		return ""
	}
	resource := prefix[strings.IndexByte(prefix[1:], '/')+2 : end-1]
	if group, plural, ok := strings.Cut(resource, "/"); resourceNames[resource] != "" {
		resource = resourceNames[resource]
	} else if ok {
		resource = plural + "." + group
	}
	namespaceOrName, name, inNamespace := strings.Cut(prefix[end:], "/")
	switch {
	case end == len(prefix):
		return resource
	case !inNamespace:
		return resource + " " + namespaceOrName
	case name == "":
		return resource + " in " + namespaceOrName
	}
	return resource + " " + strings.TrimSuffix(name, "/") + " in " + namespaceOrName
}
