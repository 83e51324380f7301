/**
 * The parent of a command that runs in a container. `runc exec` alone does not return while a background
 * process holds the command's output, and cannot signal the command's children. `crun exec` loses the last
 * output of a terminal. The monitor is written in Perl for the same reasons as the shim.
 *
 * It relays the standard streams and exits with the command's code. It discards what background processes
 * write later, so that they keep running. On SIGHUP it sends SIGHUP to the command's process group, and on
 * SIGTERM it sends SIGKILL. With a terminal, it reads each new size from descriptor 3, as a `struct winsize`.
 */
import { systemDirectories } from '../../../lib/platform/processes.ts'
import program from './exec-monitor.pl' with { type: 'text' }
import { systemCallsOf } from './shim.ts'

export interface ExecMonitorOptions {
  readonly architecture: string
  readonly pidFile: string
  readonly hasTty: boolean
  /** How long to wait for more output after the command has exited. */
  readonly lingerSeconds: number
}

/** The arguments of `perl`. `runtime` is the command line of `runc exec`, up to the container's id. */
export function monitorArguments(
  { architecture, pidFile, hasTty, lingerSeconds }: ExecMonitorOptions,
  runtime: readonly string[],
  id: string,
): readonly string[] {
  const [prctl, , , recvmsg] = systemCallsOf(architecture)
  const settings = [prctl, recvmsg, pidFile, lingerSeconds, Number(hasTty), systemDirectories.join(':'), id]
  return ['-e', program, '--', ...settings.map(String), ...runtime]
}
