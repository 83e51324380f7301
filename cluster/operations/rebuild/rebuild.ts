/**
 * Performs the steps of `rebuild-plan.ts`, inside a supervisor or before one has started.
 *
 *     data/staging/   copy/, snapshot.db      the survivor's data, and the snapshot made from it
 *                     members/m1 …            the new data directories
 *                     files/…, cluster.json   the new keys, static pods and definition
 */
import { isMember } from '../../../lib/faults/active/fault-target.ts'
import { defined, unreachable } from '../../../lib/platform/assert.ts'
import { processesUnder } from '../../../lib/faults/active/active-fault.ts'
import { sometimes } from '../../../lib/platform/instrumentation/coverage.ts'
import { stretchMs } from '../../../lib/platform/timeouts/slowdown.ts'
import { complete } from '../../../lib/platform/async/slices.ts'
import { treePath } from '../../../lib/platform/host/tree-path.ts'
import {
  type RandomAccessFile,
  defaultBumpRevision,
  readSnapshotStatus,
  restoreSnapshot,
  salvageSnapshot,
} from '../../../store/index.ts'
import {
  type ClusterFile,
  clusterFileText,
  clusterPaths,
  type MachineRecord,
  parseClusterFile,
  readClusterFile,
  storeTokenOf,
  writeClusterFile,
} from '../../definition/cluster-file.ts'
import { replan } from '../../definition/cluster-plan.ts'
import type { ClusterPlatform } from '../../host/cluster-platform.ts'
import { machineClientOf } from '../../machines/machine-client.ts'
import { controlPlaneOf } from '../../definition/machine-list.ts'
import { CliError, describeError } from '../../../lib/component/cli-error.ts'
import {
  copyMember,
  createPrivateFile,
  fileSource,
  offlineMemberAt,
  setAside,
} from '../../state/store/member-data.ts'
import type { Rebuild } from '../../state/directory/intent.ts'
import { Journal } from '../../state/directory/journal.ts'
import { rotationPathOf } from '../../state/pki/rotation-file.ts'
import type { ManagedCluster } from '../managed-cluster.ts'
import {
  asCliError,
  type OperationAttempt,
  type ClusterOperation,
  runOperation,
  undoOperation,
} from '../runner.ts'
import { planRebuild, type RebuildFacts, type RebuildStep } from './rebuild-plan.ts'

interface Site {
  readonly platform: ClusterPlatform
  readonly dir: string
}

/** What a rebuild installs. Only the preparation needs it, so it is not in the journal. */
export interface Material {
  readonly cluster: ClusterFile
  /** By path relative to the cluster's directory. */
  readonly files: ReadonlyMap<string, Uint8Array>
  readonly source: { readonly snapshot: RandomAccessFile } | { readonly survivor: string } | undefined
  /** The first revision of the store that is being replaced. */
  readonly formerRevision?: number | undefined
}

interface Parts {
  readonly material?: Material
  /** Set while the cluster runs. */
  readonly managed?: ManagedCluster
  readonly signal?: AbortSignal
  readonly onNote?: ((note: string) => void) | undefined
}

/**
 * The rate at which the first revision grows with the time. No store can sustain this many writes. The
 * apiserver accepts revisions of 15 digits, which lasts until the year 2286.
 */
const revisionsPerMs = 100
const dismissalTimeoutMs = 4_000

export function rebuildOperation(
  site: Site,
  intent: Rebuild,
  parts: Parts,
): ClusterOperation<RebuildFacts, RebuildStep> {
  const rebuilder = new Rebuilder(site, intent, parts)
  return {
    observe: async () => {
      await parts.managed?.supervisor.remote?.announce()
      return rebuilder.facts()
    },
    plan: planRebuild,
    perform: (step) =>
      rebuilder.perform(step).catch((error: unknown) => Promise.reject(asCliError(error, site.dir))),
    undo: () => rebuilder.undo(),
  }
}

/**
 * Finishes or undoes a rebuild that a crash interrupted. No process of the cluster may run. @throws CliError
 */
export async function settleRebuild(
  site: Site & Pick<Parts, 'onNote'>,
  attempt: OperationAttempt,
): Promise<void> {
  for (const entry of new Journal(site.platform, site.dir).entries()) {
    if (entry.intent.kind !== 'rebuild') continue
    sometimes('operations: a start finishes a rebuild', entry.isCommitted)
    const operation = rebuildOperation(site, entry.intent, { onNote: site.onNote })
    await (entry.isCommitted
      ? runOperation(attempt, entry, operation)
      : undoOperation(attempt, entry, operation))
  }
}

/**
 * Derives the first revision from the time, which is ahead of every revision that an earlier store has used,
 * even one that began with the same snapshot. If the clock is visibly wrong, a large step is the best guess.
 */
export function firstRevisionAt(wallMs: number, highestKnown: number): number {
  const fromClock = Math.floor(wallMs) * revisionsPerMs
  return fromClock > highestKnown ? fromClock : highestKnown + defaultBumpRevision
}

class Rebuilder {
  readonly #site: Site
  readonly #intent: Rebuild
  readonly #parts: Parts
  readonly #staging: string
  #firstRevision: number | undefined

  constructor(site: Site, intent: Rebuild, parts: Parts) {
    this.#site = site
    this.#intent = intent
    this.#parts = parts
    this.#staging = clusterPaths(site.dir).staging
  }

  facts(): RebuildFacts {
    const { source, cluster } = this.#parts.material ?? {}
    return {
      active: this.#storeUsers()
        .filter(({ phase }) => phase !== 'stopped' && phase !== 'down')
        .map(({ name }) => name),
      survivor: source && 'survivor' in source ? source.survivor : undefined,
      rivals: this.#parts.managed?.supervisor.remote?.state().rebuilding ?? [],
      founders: (source && cluster?.membership?.founders) ?? [],
      hasUnawareMachines: this.#intent.cause !== 'join' && this.#formerPeers().length > 0,
    }
  }

  async perform(step: RebuildStep): Promise<void> {
    const { platform, dir } = this.#site
    const supervisor = this.#parts.managed?.supervisor
    switch (step.kind) {
      case 'stop':
        await Promise.all(this.facts().active.map(async (name) => supervisor?.stopProcess(name)))
        return
      case 'copy': {
        const check = () => this.#parts.signal?.throwIfAborted()
        await copyMember(platform, this.#running(), {
          name: step.member,
          to: `${this.#staging}/copy`,
          check,
        })
        return
      }
      case 'salvage':
        return this.#salvage(step.member)
      case 'build':
        return this.#build(step.member)
      case 'stage':
        return this.#stage()
      case 'set-aside': {
        const members = platform.disk.list(clusterPaths(dir).data).filter(isMember)
        return setAside(this.#site, members, this.#intent.aside)
      }
      case 'install-files':
        return this.#installFiles()
      case 'dismiss':
        return this.#dismiss()
      case 'install-members':
        return this.#installMembers()
      case 'start':
        // The new store needs all of its founding members, so their injected faults end here. The command's
        // result lists those faults.
        await supervisor?.faults.end((fault) =>
          this.#storeUsers().some(({ name }) =>
            processesUnder(supervisor.faults.layout, fault).includes(name),
          ),
        )
        return supervisor?.start(({ kind }) => kind === 'store' || kind === 'apiserver')
      case 'clean-up':
        return this.#removeStaging()
      default:
        return unreachable(step)
    }
  }

  async undo(): Promise<string> {
    this.#removeStaging()
    await this.#parts.managed?.supervisor.start(({ name }) => this.#intent.running.includes(name))
    return 'no data has changed, and the command can be repeated'
  }

  async #salvage(name: string): Promise<void> {
    const { platform } = this.#site
    const directory = `${this.#staging}/copy`
    const file = createPrivateFile(platform, `${this.#staging}/snapshot.db`)
    try {
      await salvageSnapshot(
        platform,
        offlineMemberAt(platform, this.#running().cluster, { name, directory }),
        {
          write: (bytes) => file.write(bytes, file.sizeBytes()),
          signal: this.#parts.signal,
        },
      )
    } finally {
      file.close()
    }
    platform.disk.removeTree(directory)
  }

  async #build(name: string): Promise<void> {
    const { platform } = this.#site
    const { cluster, source: from, formerRevision = 0 } = this.#material()
    const source =
      from && 'snapshot' in from ? from.snapshot : fileSource(platform, `${this.#staging}/snapshot.db`)
    this.#firstRevision ??= firstRevisionAt(
      platform.clock.wallMs(),
      Math.max(formerRevision, complete(readSnapshotStatus(platform.crypto, source)).revision),
    )
    const directory = treePath(this.#staging, 'members', name)
    platform.disk.removeTree(directory)
    platform.files.makeDirectory(directory, { mode: 0o700 })
    // `restoreSnapshot` calls `fatal` if the disk fails, which here must only fail the operation.
    await new Promise((resolve, reject) => {
      restoreSnapshot(
        { ...platform, fatal: reject },
        {
          source,
          directory,
          host: platform.backendAt(directory),
          name,
          memberNames: cluster.membership?.founders ?? [],
          clusterToken: storeTokenOf(cluster),
          bumpRevision: 1,
          revisionMin: defined(this.#firstRevision, 'the first revision'),
          skipHashCheck: false,
        },
      ).then(resolve, reject)
    })
  }

  #stage(): void {
    const { platform, dir } = this.#site
    const { cluster, files } = this.#material()
    const { membership } = cluster
    const staged = replan(cluster, {
      membership: membership && { ...membership, firstRevision: this.#firstRevision },
    })
    for (const [name, bytes] of files) this.#write(`${this.#staging}/files/${name}`, bytes)
    this.#write(`${this.#staging}/cluster.json`, Buffer.from(clusterFileText(staged)))
    const parents = ['/files/manifests', '/files', '/members', ''].map((name) => this.#staging + name)
    for (const path of [...parents, clusterPaths(dir).data])
      if (platform.disk.exists(path)) platform.disk.syncDirectory(path)
  }

  /** A file that differs is copied aside first, unless an earlier attempt has done so. */
  async #installFiles(): Promise<void> {
    const { platform, dir } = this.#site
    const { files } = platform
    const keep = (name: string, replacement?: Uint8Array) => {
      const path = `${dir}/${name}`
      const kept = `${this.#intent.aside}/${name}`
      if (!files.exists(path) || files.exists(kept)) return
      const bytes = files.readBytes(path)
      if (replacement === undefined || Buffer.compare(bytes, replacement) !== 0) this.#write(kept, bytes)
    }
    // An unfinished rotation would overwrite the keys of a backup or a grant.
    if (this.#intent.cause !== 'recover') {
      keep(rotationPathOf('.').slice(2))
      files.remove(rotationPathOf(dir))
    }
    for (const name of this.#stagedFiles('')) {
      const bytes = files.readBytes(`${this.#staging}/files/${name}`)
      keep(name, bytes)
      this.#write(`${dir}/${name}`, bytes)
    }
    // Keep a copy of the old `cluster.json`, because the old data can be opened only with the old token.
    keep('cluster.json')
    const cluster = parseClusterFile(files.readText(`${this.#staging}/cluster.json`))
    const { managed } = this.#parts
    if (managed) await managed.update(() => cluster)
    else writeClusterFile(files, dir, cluster)
    // Drop the unfinished changes, which refer to the old store. A recovery keeps the nodes and certificates,
    // so it drops only the changes of members and machines.
    new Journal(platform, dir).drop(
      ({ kind }) =>
        kind !== 'rebuild' && (this.#intent.cause !== 'recover' || /^(member|machine)/.test(kind)),
    )
  }

  /** The definition before the rebuild. Undefined until it has been set aside, and if it is damaged. */
  #former(): ClusterFile | undefined {
    try {
      return readClusterFile(this.#site.platform.files, this.#intent.aside)
    } catch (error) {
      if (error instanceof CliError) return undefined
      throw error
    }
  }

  #formerPeers(): readonly MachineRecord[] {
    const former = this.#former()
    return former ? controlPlaneOf(former).filter(({ number }) => number !== former.machine?.number) : []
  }

  /**
   * Tells the other machines to stop the old store. One that misses the call, or runs an earlier release,
   * finds out with its next heartbeat.
   */
  async #dismiss(): Promise<void> {
    const { platform, dir } = this.#site
    const client = machineClientOf(platform, {
      cluster: defined(this.#former(), 'the old cluster.json'),
      dir,
    })
    const body = { registry: readClusterFile(platform.files, dir)?.registry }
    const limits = { timeoutMs: stretchMs(dismissalTimeoutMs, platform.clock.slowdown()) }
    const dismiss = ({ address }: MachineRecord) =>
      client.call(address, '/registry', body, limits).catch((error: unknown) => {
        const cause = describeError(error)
        this.#parts.onNote?.(
          `machine ${address} may still run the old store (${cause}); run skedia down there`,
        )
      })
    await Promise.all(this.#formerPeers().map(dismiss))
    client.close()
  }

  #installMembers(): void {
    const { platform, dir } = this.#site
    const { data } = clusterPaths(dir)
    for (const name of platform.disk.list(`${this.#staging}/members`))
      platform.disk.rename(`${this.#staging}/members/${name}`, `${data}/${name}`)
    platform.disk.syncDirectory(data)
  }

  #stagedFiles(prefix: string): readonly string[] {
    const { disk, files } = this.#site.platform
    return disk.list(`${this.#staging}/files/${prefix}`.replace(/\/$/, '')).flatMap((entry) => {
      const name = prefix + entry
      return files.stat(`${this.#staging}/files/${name}`)?.type === 'file'
        ? name
        : this.#stagedFiles(`${name}/`)
    })
  }

  #write(path: string, bytes: Uint8Array): void {
    const { files } = this.#site.platform
    files.makeDirectory(path.slice(0, path.lastIndexOf('/')), { mode: 0o700 })
    files.write(path, bytes, { mode: /\.(crt|pub)$/.test(path) ? 0o644 : 0o600, isDurable: true })
  }

  /** Removes the staging directory durably, because the next rebuild would install any files left in it. */
  #removeStaging(): void {
    const { platform, dir } = this.#site
    platform.disk.removeTree(this.#staging)
    platform.disk.syncDirectory(clusterPaths(dir).data)
  }

  #storeUsers() {
    return (
      this.#parts.managed?.supervisor
        .views()
        .filter(({ kind }) => kind === 'store' || kind === 'apiserver') ?? []
    )
  }

  #material(): Material {
    return defined(this.#parts.material, 'the material of a rebuild')
  }

  #running(): ManagedCluster {
    return defined(this.#parts.managed, 'a running cluster')
  }
}
