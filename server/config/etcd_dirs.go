package config

import (
	"cmp"

	"sigs.k8s.io/yaml"
)

// location contains the settings that determine where a member has its data, as etcd reads them. Upkeep reads settings
// more freely: it expands ~, removes quotes and spaces, and accepts keys such as data_dir.
type location struct {
	Name    string `json:"name"`
	DataDir string `json:"data-dir"`
	WALDir  string `json:"wal-dir"`
}

// EtcdDirs returns the values of DataDir and WALDir that etcd would derive from the input of Parse. They are valid only
// if differ is true.
func (c *Config) EtcdDirs() (dataDir, walDir string, differ bool) {
	return c.forEtcd.DataDir, c.forEtcd.WALDir, c.forEtcd != location{}
}

// locateAsEtcd determines the result of EtcdDirs. The configuration must be complete.
func (p *parser) locateAsEtcd() {
	l := location{Name: DefaultName}
	if p.cfg.File != "" {
		// etcd uses this library, which reads the name 01 as 1, for example.
		if yaml.Unmarshal(p.raw.fileContent, &l) != nil {
			return // etcd would not start
		}
	} else {
		l.DataDir, l.WALDir = p.option("data-dir").verbatim, p.option("wal-dir").verbatim
		if name := p.option("name"); name.given || name.verbatim != "" {
			l.Name = name.verbatim
		}
	}
	l.DataDir = cmp.Or(l.DataDir, l.Name+".etcd")
	if l.DataDir != p.cfg.DataDir || l.WALDir != p.cfg.WALDir {
		p.cfg.forEtcd = l
	}
}
