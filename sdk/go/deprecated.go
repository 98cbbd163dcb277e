// This file keeps the deprecated fields of Config working.

package kunci

func (c *Config) checkDeprecated() error { return checkRetryTimeout("patience", c.Patience) }

func (c *Config) deprecatedOptions() []ClientOption { return []ClientOption{RetryTimeout(c.Patience)} }
