/** Models runc, the shim, and the programs of the workload. A container sees its files through its mounts. */
import { readState } from '../../../../kubelet/state/state-files.ts'
import { defined } from '../../../../lib/platform/assert.ts'
import { type Files, FilesError } from '../../../../lib/platform/files.ts'
import type { Host, SimHostProcess } from './host/host.ts'
import type { ContainerShell } from '../../../workloads/life/machine.ts'
import { lifePrograms } from '../../../workloads/life/workload.ts'
import type { Mounts } from './mounts.ts'

/** The parts of `config.json` that matter here. */
interface Bundle {
  readonly process: { readonly args: readonly string[] }
  readonly root: { readonly path: string }
  readonly mounts: readonly { readonly destination: string; readonly source: string; readonly type: string }[]
  readonly linux: {
    readonly cgroupsPath: string
    readonly namespaces: readonly { readonly type: string; readonly path?: string }[]
  }
}

interface Container {
  readonly process: SimHostProcess
  readonly bundle: Bundle
  readonly log: string
  hasExited: boolean
}

export const cgroupMount = '/sys/fs/cgroup'

export class SimContainers {
  /** The address of each network namespace, by its path. */
  readonly addresses = new Map<string, string>()
  readonly #host: () => Host
  readonly #mounts: Mounts
  readonly #containers = new Map<string, Container>()

  constructor(host: () => Host, mounts: Mounts) {
    this.#host = host
    this.#mounts = mounts
  }

  clear(): void {
    this.#containers.clear()
    this.addresses.clear()
  }

  /** Starts a shim, with the arguments of `shimArguments`, and returns what it prints. @throws Error */
  create(files: Files, [, , root, directory, id = '', log = '', exitFile]: readonly string[]): string {
    if (files.exists(`${root}/${id}`)) throw new Error(`container with id exists: ${id}`)
    const bundle = defined(readState<Bundle>(files, `${directory}/config.json`), 'config.json')
    files.write(log, '', { append: true })
    files.write(`${exitFile}.new`, ' '.repeat(32))
    const cgroup = cgroupMount + bundle.linux.cgroupsPath
    const shim = this.#host().start('shim')
    const process = this.#host().start('container')
    const container = { process, bundle, log, hasExited: false }
    this.#containers.set(id, container)
    for (const path of [`${root}/${id}`, cgroup, `/proc/${process.pid}/ns`]) files.makeDirectory(path)
    files.write(`/proc/${process.pid}/status`, `PPid: ${shim.pid}\n`)
    files.symlink(`pid:[${process.pid}]`, `/proc/${process.pid}/ns/pid`)
    files.write(`${cgroup}/cgroup.procs`, `${process.pid}\n`)
    const report = (code: number): void => {
      files.write(`${cgroup}/cgroup.procs`, '')
      // Lift the limit of a full disk, because the real shim writes into blocks that it has reserved. Only a
      // read-only disk makes the write fail.
      const { faults } = this.#host().machine.disk
      const { freeBytes } = faults
      faults.freeBytes = undefined
      unlessRefused(() => {
        files.write(`${exitFile}.new`, `${code} ${shim.platform.clock.wallMs()}000000\n`, { append: true })
        files.rename(`${exitFile}.new`, `${exitFile}`)
      })
      faults.freeBytes = freeBytes
      shim.end(0)
    }
    void process.exited.then(({ code = 137 }) => {
      container.hasExited = true
      files.removeTree(`/proc/${process.pid}`)
      if (files.exists(cgroup)) files.write(`${cgroup}/cgroup.procs`, '')
      shim.platform.clock.setTimer(0, () => (files.exists(cgroup) ? report(code) : shim.end(0)))
    })
    unlessRefused(() =>
      files.write(
        `${directory}/shim.json`,
        JSON.stringify({ shimPid: shim.pid, shimStartTicks: shim.startTicks }),
      ),
    )
    return `ok ${process.pid} ${shim.pid}\n`
  }

  /** `runc --root ROOT VERB …`. @throws Error */
  async runc(files: Files, [, root, verb, ...rest]: readonly string[]): Promise<void> {
    const [id = '', signal = 'SIGKILL'] = rest.filter((word) => !word.startsWith('-'))
    const container = this.#containers.get(id)
    if (verb === 'delete') {
      if (container) this.#host().signal(container.process.pid, 'SIGKILL')
      await container?.process.exited
      for (const path of container ? [`${root}/${id}`, cgroupMount + container.bundle.linux.cgroupsPath] : [])
        files.removeTree(path)
      this.#containers.delete(id)
      return
    }
    if (container === undefined || container.hasExited) throw new Error('container not running')
    if (verb === 'kill') this.#host().signal(container.process.pid, signal)
    if (verb === 'start') await this.#run(files, container)
  }

  shell(files: Files, id: string): ContainerShell {
    const running = (): Container => {
      const container = this.#containers.get(id)
      if (container === undefined || container.hasExited) throw new Error(`container ${id} does not run`)
      return container
    }
    return {
      read: async (path) => files.readText(this.#pathOf(files, running(), path)),
      write: async (path, text) =>
        files.write(this.#pathOf(files, running(), path), text, { isDurable: true }),
      remove: async (path) => files.remove(this.#pathOf(files, running(), path)),
      crash: async () => running().process.end(1),
    }
  }

  async #run(files: Files, container: Container): Promise<void> {
    const { process, bundle, log } = container
    const { clock, network } = process.platform
    const pathOf = (path: string) => this.#pathOf(files, container, path)
    if (!files.stat(pathOf('/bin/busybox'))?.sizeBytes) return process.end(255)
    const script = bundle.process.args.at(-1)
    process.onTerminate = script === lifePrograms.linger ? () => {} : () => process.end(0)
    if (script === lifePrograms.fail) clock.setTimer(20, () => process.end(1))
    if (script === lifePrograms.succeed) clock.setTimer(1000, () => process.end(0))
    if (script !== lifePrograms.serve) return
    for (const name of ['ready', 'alive'])
      unlessRefused(() => files.write(pathOf(`/scratch/${name}`), '', { append: true }))
    unlessRefused(() =>
      files.write(log, `${new Date(clock.wallMs()).toISOString()} stdout F started\n`, { append: true }),
    )
    const namespace = bundle.linux.namespaces.find(({ type }) => type === 'network')?.path ?? ''
    await network.listenHttp({
      address: { host: defined(this.addresses.get(namespace), `the address of ${namespace}`), port: 8080 },
      tls: undefined,
      handler: {
        request: async ({ url }) => ({
          status: files.exists(pathOf(`/scratch${url}`)) ? 200 : 404,
          headers: {},
        }),
      },
    })
  }

  /** The machine's path for a path in the container. */
  #pathOf(files: Files, { bundle }: Container, path: string): string {
    const mount = bundle.mounts.findLast(
      ({ type, destination }) => type === 'bind' && path.startsWith(`${destination}/`),
    )
    if (mount) return mount.source + path.slice(mount.destination.length)
    const layers = this.#mounts.table.get(bundle.root.path)?.layers ?? []
    return layers.map((layer) => layer + path).find((one) => files.exists(one)) ?? bundle.root.path + path
  }
}

/** Runs `write` and ignores a file error, as some programs ignore a full or read-only disk. */
function unlessRefused(write: () => void): void {
  try {
    write()
  } catch (error) {
    if (!(error instanceof FilesError)) throw error
  }
}
