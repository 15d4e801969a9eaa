package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

const (
	javaPackage = "io/github/upkeepkv/testing/"
	// debianJUnit is the class path of JUnit's API in Debian's package junit5.
	debianJUnit = "/usr/share/java/junit-jupiter-api.jar:/usr/share/java/opentest4j.jar"
)

// jars creates the files for Maven. The jar with the classes needs a compiler and JUnit. Without them, it is left out.
func (r *release) jars() error {
	name, sourceDir := "upkeep-testing-"+r.version, filepath.Join(r.kitSource("java"), "src", "main", "java")
	sources := &contents{}
	sources.copy("", sourceDir, javaPackage+"*.java")
	sources.copy("META-INF/", r.root, "LICENSE")
	pom := sources.read(filepath.Join(r.kitSource("java"), "pom.xml"))
	if err := errors.Join(r.bundle(name+"-sources.jar", newZipper, sources), write(filepath.Join(r.out, "testing", name+".pom"), pom, 0o644)); err != nil {
		return err
	}
	junit := cmp.Or(os.Getenv("JUNIT_CLASSPATH"), debianJUnit)
	_, noCompiler := exec.LookPath("javac")
	if _, noJUnit := os.Stat(filepath.SplitList(junit)[0]); noCompiler != nil || noJUnit != nil {
		fmt.Fprintf(os.Stderr, "dist: %s.jar is left out: %v; install a JDK and junit5, or set JUNIT_CLASSPATH\n", name, cmp.Or(noCompiler, noJUnit))
		return nil
	}
	classDir := filepath.Join(r.work, "classes")
	files, err := filepath.Glob(filepath.Join(sourceDir, javaPackage, "*.java"))
	if err != nil {
		return err
	}
	if _, err := output("javac", append([]string{"--release", "17", "-encoding", "UTF-8", "-nowarn", "-cp", junit, "-d", classDir}, files...)...); err != nil {
		return err
	}
	classes := &contents{}
	classes.copy("", classDir, javaPackage+"*.class")
	classes.copy("META-INF/", r.root, "LICENSE")
	classes.put("META-INF/MANIFEST.MF", []byte("Manifest-Version: 1.0\r\nAutomatic-Module-Name: io.github.upkeepkv.testing\r\n\r\n"))
	return r.bundle(name+".jar", newZipper, classes)
}
