// Package backups tests backups of whole clusters. In virtual time, clusters take backups for hours, and the tests
// restore the state of these clusters at many moments in between. Other tests kill real processes during backups and
// restores.
package backups
