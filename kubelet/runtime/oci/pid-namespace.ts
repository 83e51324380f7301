/**
 * The shared PID namespace of a pod (`shareProcessNamespace`). A PID namespace lasts as long as its PID 1, so
 * a pause process outside all containers holds it and reaps orphans.
 *
 * A container with CAP_SYS_PTRACE can take control of PID 1, so the pause process drops all privileges. It
 * runs as `nobody` in the pod's network and IPC namespaces, with an empty root and its executable on a
 * read-only mount.
 *
 *     pause/<pod uid>    `<pid> <start ticks>`, for a restarted kubelet
 *     pause/root         the mount point of the empty root, within the pause process's mount namespace
 */
import type { Files } from '../../../lib/platform/files.ts'
import type { Processes } from '../../../lib/platform/processes.ts'
import type { SandboxNamespaces } from '../oci-runtime.ts'
import pause from './pause.pl' with { type: 'text' }
import program from './pid-namespace.pl' with { type: 'text' }

export interface PidNamespaces {
  /**
   * Returns the path of the pod's PID namespace, creating it if needed. `join` is then called with the pid of
   * the new pause process, and must move that process into the pod's cgroup.
   */
  open(
    podUid: string,
    namespaces: Pick<SandboxNamespaces, 'networkPath' | 'ipcPath' | 'user'>,
    join: (pid: number) => void,
  ): Promise<string>
  /** Kills the pause process, whereupon the kernel kills every process in its namespace. Idempotent. */
  close(podUid: string): void
}

/**
 * By architecture, the numbers of the system calls that Perl has no built-in for, in this order: mount,
 * pivot_root, umount2, setsid, setresgid, setresuid, close, unshare and setns.
 */
const systemCalls: Readonly<Record<string, readonly number[]>> = {
  amd64: [165, 155, 166, 112, 119, 117, 3, 272, 308],
  arm64: [40, 41, 39, 157, 149, 147, 57, 97, 268],
}

const startTimeoutMs = 10_000

/** Creates the state directory. Namespaces are created on demand. */
export function createPidNamespaces(options: {
  readonly files: Files
  readonly processes: Processes
  readonly rootDir: string
  readonly architecture: string
}): PidNamespaces {
  const { files, processes, architecture } = options
  const directory = `${options.rootDir}/pause`
  files.makeDirectory(`${directory}/root`, { mode: 0o711 })
  const find = (podUid: string): number | undefined => {
    const path = `${directory}/${podUid}`
    if (!files.exists(path)) return undefined
    const [pid = 0, ticks] = files.readText(path).split(' ').map(Number)
    return processes.find(pid)?.startTicks === ticks ? pid : undefined
  }
  return {
    open: async (podUid, { networkPath = '', ipcPath = '', user }, join) => {
      const known = find(podUid)
      if (known !== undefined) return `/proc/${known}/ns/pid`
      const calls = (systemCalls[architecture] ?? []).map(String)
      const args = [
        '-e',
        program,
        pause,
        `${directory}/root`,
        networkPath,
        ipcPath,
        user?.path ?? '',
        ...calls,
      ]
      const { stdout, stderr } = await processes.run({ command: 'perl', args, timeoutMs: startTimeoutMs })
      const pid = Number(/^pid (\d+)$/m.exec(stdout)?.[1] ?? 0)
      if (pid === 0 || !stdout.includes('ready'))
        throw new Error(`failed to create the pod's PID namespace: ${stderr.trim()}`)
      files.write(`${directory}/${podUid}`, `${pid} ${processes.find(pid)?.startTicks}`)
      join(pid)
      return `/proc/${pid}/ns/pid`
    },
    close: (podUid) => {
      const pid = find(podUid)
      if (pid !== undefined) processes.kill(pid, 'SIGKILL')
      files.remove(`${directory}/${podUid}`)
    },
  }
}
