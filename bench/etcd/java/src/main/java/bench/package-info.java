/** Runs some of the jobs of bench/etcd/load/jobs with the Java client and with jetcd. */
@NullMarked
package bench;

import org.jspecify.annotations.NullMarked;
