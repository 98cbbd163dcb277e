/** Locks for Spring Integration. */
package kunci.client.spring;
