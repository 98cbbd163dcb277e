/** Locks for ShedLock's scheduled tasks. */
package kunci.client.shedlock;
