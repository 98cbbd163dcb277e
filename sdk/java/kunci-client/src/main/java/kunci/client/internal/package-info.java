/** What kunci's own modules share. This is no API: any release may change it. */
package kunci.client.internal;
