// This file keeps the deprecated fields of Config working.

package kunci

func (c *Config) checkDeprecated() error { return checkTime("patience", c.Patience) }

func (c *Config) deprecatedOptions() []ClientOption { return []ClientOption{RetryTimeout(c.Patience)} }
