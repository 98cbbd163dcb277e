// Pack writes the module in the current directory as a GOPROXY tree.
//
//	pack DIST MODULE VERSION [LICENCE...]
//
// It leaves out nested modules, and the tests, which need the repository's vectors.
package main

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"os"
	"path/filepath"
	"strings"
)

func main() {
	if len(os.Args) < 4 {
		log.Fatal("expected DIST MODULE VERSION [LICENCE...]")
	}
	module, version := os.Args[2], os.Args[3]
	directory := filepath.Join(os.Args[1], module, "@v")
	zipped, zipErr := archive(module+"@"+version+"/", os.Args[4:])
	mod, modErr := os.ReadFile("go.mod")
	if err := errors.Join(zipErr, modErr, os.MkdirAll(directory, 0o777)); err != nil {
		log.Fatal(err)
	}
	for name, content := range map[string][]byte{
		"list":            []byte(version + "\n"),
		version + ".info": fmt.Appendf(nil, `{"Version":%q}`, version),
		version + ".mod":  mod,
		version + ".zip":  zipped,
	} {
		if err := os.WriteFile(filepath.Join(directory, name), content, 0o666); err != nil {
			log.Fatal(err)
		}
	}
}

func isModule(path string) bool {
	_, err := os.Stat(filepath.Join(path, "go.mod"))
	return err == nil
}

func archive(prefix string, licences []string) ([]byte, error) {
	var zipped bytes.Buffer
	writer := zip.NewWriter(&zipped)
	add := func(name, source string) error {
		content, err := os.ReadFile(source)
		if err != nil {
			return err
		}
		file, err := writer.Create(prefix + name)
		if err == nil {
			_, err = file.Write(content)
		}
		return err
	}
	err := fs.WalkDir(os.DirFS("."), ".", func(path string, _ fs.DirEntry, err error) error {
		switch {
		case err != nil || strings.HasSuffix(path, "_test.go"):
			return err
		case path != "." && isModule(path):
			return fs.SkipDir
		case path == "go.mod" || path == "README.md" || strings.HasSuffix(path, ".go"):
			return add(path, path)
		}
		return nil
	})
	for _, licence := range licences {
		err = errors.Join(err, add(filepath.Base(licence), licence))
	}
	err = errors.Join(err, writer.Close())
	return zipped.Bytes(), err
}
