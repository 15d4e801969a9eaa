// Package course has no code.
//
// The packages below it teach how etcd works. docs/course.md is their manual, and labs has the lessons.
package course
