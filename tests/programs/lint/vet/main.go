// Vet runs the analyzers of `go vet` on packages, and reports what they find in some files: `vet PACKAGE... -- FILE...`.
//
// `go vet` first compiles every dependency, which takes minutes for gRPC and client-go. This program reads only their
// declarations. So it doesn't know, for example, that a function of a third-party library takes a format as Printf does.
package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/tools/go/analysis/checker"
	"golang.org/x/tools/go/analysis/suite/vet"
	"golang.org/x/tools/go/packages"
)

func main() {
	dashes := slices.Index(os.Args, "--")
	if dashes < 0 {
		fmt.Fprintln(os.Stderr, "usage: vet PACKAGE... -- FILE...")
		os.Exit(2)
	}
	if err := check(os.Args[1:dashes], os.Args[dashes+1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// check returns all findings as one error. The paths in reported are absolute.
func check(names, reported []string) error {
	named, err := packages.Load(&packages.Config{Mode: packages.NeedName | packages.NeedFiles}, names...)
	if err != nil {
		return err
	}
	parse := func(files *token.FileSet, path string, source []byte) (*ast.File, error) {
		if slices.ContainsFunc(named, func(one *packages.Package) bool { return one.Dir == filepath.Dir(path) }) {
			return parser.ParseFile(files, path, source, parser.ParseComments)
		}
		return declarations(files, path, source)
	}
	config := packages.Config{Mode: packages.LoadAllSyntax | packages.NeedModule, Tests: true, ParseFile: parse}
	own, err := packages.Load(&config, names...)
	if err != nil {
		return err
	}
	// The main package of a test is generated.
	own = slices.DeleteFunc(own, func(one *packages.Package) bool { return filepath.Ext(one.ID) == ".test" })
	var findings []error
	for _, one := range own {
		for _, problem := range one.Errors {
			findings = append(findings, problem)
		}
		// Without their bodies the dependencies have errors, which must not stop the analysis.
		one.IllTyped = len(one.Errors) > 0
		maps.DeleteFunc(one.Imports, func(_ string, other *packages.Package) bool { return !slices.Contains(own, other) })
	}
	if findings != nil {
		return errors.Join(findings...)
	}
	graph, err := checker.Analyze(vet.Suite, own, nil)
	if err != nil {
		return err
	}
	for _, action := range graph.Roots {
		findings = append(findings, action.Err)
		for _, found := range action.Diagnostics {
			if place := action.Package.Fset.Position(found.Pos); slices.Contains(reported, place.Filename) {
				findings = append(findings, fmt.Errorf("%s: %s", place, found.Message))
			}
		}
	}
	return errors.Join(findings...)
}

func declarations(files *token.FileSet, path string, source []byte) (*ast.File, error) {
	file, err := parser.ParseFile(files, path, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	for _, declaration := range file.Decls {
		if function, is := declaration.(*ast.FuncDecl); is {
			function.Body = nil
		}
	}
	return file, nil
}
