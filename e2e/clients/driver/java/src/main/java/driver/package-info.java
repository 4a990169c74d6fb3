/** Runs the commands of e2e/clients/driver.ts with the Java client. */
@NullMarked
package driver;

import org.jspecify.annotations.NullMarked;
