//go:build !linux

// The clocks of systems on which Go offers none but those of package time.

package clock

func systemSources() sources { return portableSources }
