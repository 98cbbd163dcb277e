/**
 * A real kunci server for tests, with faults on demand. Begin with {@link
 * kunci.client.junit.KunciExtension}.
 */
package kunci.client.junit;
