/**
 * The parent of a command that runs in a container without a terminal. `runc exec` alone does not return
 * while a background process holds the command's output, and cannot signal the command's children. The
 * monitor is written in Perl for the same reasons as the shim.
 *
 * It relays the standard streams and exits with the command's code. It discards what background processes
 * write later, so that they keep running. On SIGHUP it sends SIGHUP to the command's process group, and on
 * SIGTERM it sends SIGKILL.
 */
import { systemDirectories } from '../../../platform/processes.ts'
import program from './exec-monitor.pl' with { type: 'text' }
import { prctlNumberOf } from './shim.ts'

export interface MonitorOptions {
  readonly architecture: string
  readonly pidFile: string
  /** How long to wait for more output after the command has exited. */
  readonly lingerSeconds: number
}

/** The arguments of `perl`. `runtime` is the command line of `runc exec`, up to the container's id. */
export function monitorArguments(
  { architecture, pidFile, lingerSeconds }: MonitorOptions,
  runtime: readonly string[],
  id: string,
): readonly string[] {
  const settings = [
    String(prctlNumberOf(architecture)),
    pidFile,
    String(lingerSeconds),
    systemDirectories.join(':'),
  ]
  return ['-e', program, '--', ...settings, ...runtime, '--detach', '--pid-file', pidFile, id]
}
