/** The machine on which a cluster lives: a simulated one (`sim/`), or namespaces on a loop file (`real/`). */
import type { ComponentClient } from '../../../lib/client/index.ts'
import type { TlsIdentity } from '../../../lib/platform/network.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import type { StoreClient } from '../../../store/client/index.ts'
import type { CommandReply } from './advice.ts'

export type DiskTrouble = 'full-disk' | 'no-inodes' | 'read-only-disk'

/** The inside of a running container. Every call rejects if the container does not run. */
export interface ContainerShell {
  read(path: string): Promise<string>
  /** The content survives a power cut once this resolves. */
  write(path: string, text: string): Promise<void>
  remove(path: string): Promise<void>
  /** Makes the container's main process exit. */
  crash(): Promise<void>
  /** The body of an HTTP response, through the node's DNS and Service rules. Absent in the simulation. */
  readonly fetch?: (url: string) => Promise<string>
}

export interface ProcessEntry {
  readonly name: string
  readonly pid: number
  readonly startTicks: number
  readonly isPaused: boolean
}

export interface LifeSite<M extends LifeMachine = LifeMachine> {
  /** The machines that have not been destroyed. */
  readonly machines: readonly M[]
  /** Whether waiting for a minute costs next to nothing. */
  readonly isTimeVirtual: boolean
  /** Set if the store is the only real component, so that there is no API and no pod. */
  readonly withStore?: (<T>(use: (store: StoreClient) => Promise<T>) => Promise<T>) | undefined
  /** Further oracles for a healthy cluster. */
  check?(): Promise<void>
}

export interface LifeMachine {
  readonly address: string
  /** The observer's platform. It reaches the machine's addresses, and sees its paths below `root`. */
  readonly platform: Platform
  readonly root: string
  /** The cluster's directory. */
  dir: string
  /** The store's quota. */
  readonly quotaBytes: number
  /** A static busybox. A simulated machine has only a stand-in for the file. */
  readonly busybox: Uint8Array

  /** Runs `skedia` on the cluster. `up` detaches. */
  skedia(...args: readonly string[]): Promise<CommandReply>
  /** A client, by default with the administrator's present credentials. */
  api(identity?: TlsIdentity): ComponentClient
  shell(containerId: string): ContainerShell
  /** The cluster's processes, from the kernel's table. */
  processes(): readonly ProcessEntry[]
  /** Whether a process is stopped by a signal. `pid` is as a cgroup lists it. */
  isStopped(pid: number): boolean
  mountPoints(): readonly string[]
  /** The firewall rules of a node. Absent in the simulation. */
  readonly rulesOf?: (node: string) => Promise<string>

  /** Signals a process of the cluster by its name, if it runs. */
  signal(name: string, signal: 'SIGKILL' | 'SIGTERM' | 'SIGSTOP' | 'SIGCONT'): Promise<void>
  /** Cuts the links to all other machines, and returns a function that restores them. */
  isolate?(): () => Promise<void>
  /** Blocks the connections of a process to a port, and returns a function that unblocks them. */
  block?(from: string, port: number): () => Promise<void>
  /** Writes a file that the user copies to the machine, such as a backup. */
  provide(path: string, content: Uint8Array): void
  /**
   * Ends all processes, discards everything in memory and boots again. With `losesUnsynced`, this is a power
   * cut.
   */
  reboot(options: { readonly losesUnsynced: boolean }): Promise<void>
  stepClock(offsetMs: number): void
  /** Injects a disk fault, and resolves with a function that ends it. */
  impairDisk(trouble: DiskTrouble): Promise<() => Promise<void>>
  /** Like `impairDisk`, for a directory that is a file system of its own. */
  makeReadOnly(directory: string): Promise<() => Promise<void>>
  /** Covers a directory with an empty one, and resolves with a function that uncovers it. */
  hide(directory: string): Promise<() => Promise<void>>
  /** Copies a directory, and resolves with a function that replaces whatever is at `to` with the copy. */
  copy(directory: string): Promise<(to: string) => Promise<void>>
  remove(directory: string): Promise<void>
}

/** The mount point of the machine's disk. */
export const diskDirectory = '/srv'
/** Served at `localhost:5000`, in the layout of a registry's URLs. */
export const registryDirectory: string = `${diskDirectory}/registry`
/** For archives and backups. */
export const userDirectory: string = `${diskDirectory}/user`
