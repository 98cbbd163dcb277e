//go:build !linux

// The clock sources on other systems, where Go offers only those of package time.

package clock

func systemSources() sources { return portableSources }
