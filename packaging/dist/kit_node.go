package main

import (
	"cmp"
	"encoding/json"
	"path/filepath"
	"strings"
)

const npmName = "@upkeep-kv/testing"

// npmPlatform returns Node's names for the system and the processor of a platform, and the name of the package with its program.
func npmPlatform(p platform) (system, processor, name string) {
	system = cmp.Or(map[string]string{"windows": "win32"}[p.system], p.system)
	processor = cmp.Or(map[string]string{"amd64": "x64", "386": "ia32"}[p.processor], p.processor)
	return system, processor, npmName + "-" + system + "-" + processor
}

// npmPackage creates the package for npm. It depends optionally on the packages with the programs, of which npm installs the one that fits.
func (r *release) npmPackage(platforms []platform) error {
	c := &contents{}
	c.copy("package/", r.kitSource("node"), "*.js", "*.d.ts", "README.md")
	var manifest map[string]any
	if err := json.Unmarshal(c.read(filepath.Join(r.kitSource("node"), "package.json")), &manifest); err != nil {
		return cmp.Or(c.err, err)
	}
	programs := map[string]string{}
	for _, p := range platforms {
		_, _, name := npmPlatform(p)
		programs[name] = r.version
	}
	manifest["optionalDependencies"] = programs
	return r.npmTarball(npmName, manifest, c)
}

// npmProgram creates the package with the program for a platform.
func (r *release) npmProgram(p platform, program string) error {
	c := &contents{}
	c.put("package/"+filepath.Base(program), c.read(program))
	system, processor, name := npmPlatform(p)
	return r.npmTarball(name, map[string]any{
		"description": "The program upkeep for " + npmName, "license": "Apache-2.0",
		"os": []string{system}, "cpu": []string{processor}, "preferUnplugged": true,
	}, c)
}

// npmTarball writes a package under the name that `npm pack` would choose.
func (r *release) npmTarball(name string, manifest map[string]any, c *contents) error {
	manifest["name"], manifest["version"] = name, r.version
	text, err := json.MarshalIndent(manifest, "", "  ")
	if err != nil {
		return err
	}
	c.put("package/package.json", append(text, '\n'))
	c.copy("package/", r.root, "LICENSE")
	return r.bundle(strings.NewReplacer("@", "", "/", "-").Replace(name)+"-"+r.version+".tgz", newTarrer, c)
}
