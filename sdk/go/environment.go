// This file reads the settings of a client from environment variables.

package kunci

import (
	"cmp"
	"fmt"
	"os"
	"strings"
)

const endpointDefault = "127.0.0.1:7400"

// variables maps each field of a Config that was left to the environment to its variable.
type variables map[string]string

func (c *Config) readEnvironment() (variables, error) {
	if len(c.Endpoints) > 0 {
		return nil, nil
	}
	from := variables{}
	c.Endpoints = []string{cmp.Or(from.read("Endpoints", "KUNCI_ENDPOINTS"), endpointDefault)}
	if c.CAFile == "" {
		c.CAFile = from.read("CAFile", "KUNCI_CA_FILE")
	}
	if c.CertFile == "" && c.KeyFile == "" {
		c.CertFile, c.KeyFile = from.read("CertFile", "KUNCI_CERT_FILE"), from.read("KeyFile", "KUNCI_KEY_FILE")
	}
	switch {
	case c.AccessToken != "" || c.AccessTokenFile != "":
	case os.Getenv("KUNCI_ACCESS_TOKEN_FILE") != "":
		c.AccessTokenFile = from.read("AccessTokenFile", "KUNCI_ACCESS_TOKEN_FILE")
	default:
		c.AccessToken = Secret(from.read("AccessToken", "KUNCI_ACCESS_TOKEN"))
	}
	switch word := os.Getenv("KUNCI_BEST_EFFORT"); {
	case c.BestEffort || word == "1" || word == "true":
		c.BestEffort = true
	case word != "" && word != "0" && word != "false":
		return nil, fmt.Errorf("found %q in KUNCI_BEST_EFFORT: expected 1, true, 0 or false", word)
	}
	return from, nil
}

func (v variables) read(field, variable string) string {
	v[field] = variable
	return os.Getenv(variable)
}

// name returns where the user sets a field.
func (v variables) name(field string) string { return cmp.Or(v[field], "Config."+field) }

// blame begins an error with the variables that the fields came from, if there are any.
func (v variables) blame(err error, fields ...string) error {
	var names []string
	for _, field := range fields {
		if name, ok := v[field]; ok {
			names = append(names, name)
		}
	}
	if err == nil || names == nil {
		return err
	}
	return fmt.Errorf("%s: %w", strings.Join(names, " and "), err)
}
