/**
 * Installs an application from a Helm chart and manifests, upgrades it, and removes it from a shared cluster.
 */
import { basename, resolve } from 'node:path'
import { persistentVolumeClaims } from '../../../lib/api/core/persistent-volume-claim.ts'
import { namespaces } from '../../../lib/api/core/namespace.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { services } from '../../../lib/api/core/service.ts'
import { isNotFound } from '../../../lib/api/meta/status.ts'
import {
  deleteObjects,
  hasObject,
  type NamedObject,
  pathOf,
  readManifests,
} from '../../../cluster/library/manifests.ts'
import type { Manifest } from '../../../cluster/library/types.ts'
import { codeOf, messageOf } from '../../../lib/platform/assert.ts'
import { sleep } from '../../../lib/platform/clock.ts'
import { createNodePlatform } from '../../../lib/platform/node/platform.ts'
import { replicaKey } from '../application/pod-observer.ts'
import { type ApplicationSite, podsAt } from './site.ts'

/** What to install. In an upgrade, each field adds to those of the installation and of earlier upgrades. */
export interface ReleaseContent {
  /** The directory or archive of a Helm chart. `helm` must be on the PATH. */
  readonly chart?: string | URL
  /** Files of values. */
  readonly values?: readonly (string | URL)[]
  /** Single values by their path, as for `helm --set`. */
  readonly set?: Readonly<Record<string, unknown>>
  /** They are applied after the chart. */
  readonly manifests?: readonly Manifest[]
}

const helmTimeoutMs = 600_000
const removalPollMs = 200

export class Installation {
  readonly #site: ApplicationSite
  readonly #release: string
  #chart: string | undefined
  /** The flags for the values so far. Helm lets a later one win. */
  readonly #valueFlags: string[] = []
  /** What this installation has added to a shared cluster. */
  readonly #own = { objects: new Set<NamedObject>(), hasRelease: false, hasNamespace: false }

  /** Without a `release`, the name of the chart's directory is used. */
  constructor(
    site: ApplicationSite,
    { chart, release }: Pick<ReleaseContent, 'chart'> & { readonly release?: string },
  ) {
    this.#site = site
    this.#release = release ?? releaseNameOf(chart)
  }

  /** @throws Error if a shared cluster already has the release or one of the objects */
  async install(content: ReleaseContent): Promise<void> {
    const { cluster, internals, namespace } = this.#site
    if (internals.cleanups) {
      const earlier = await this.#listLeftovers()
      const other = earlier.find(({ kind }) => kind === pods.kind)?.metadata.name
      if (other !== undefined && (content.chart !== undefined || content.manifests?.length))
        throw new Error(
          `the test would also disrupt the pod ${other}, which is already in the namespace ${namespace}; choose another namespace, or select only your own pods`,
        )
      internals.cleanups.add(() => this.#remove(earlier))
    }
    if (content.chart === undefined && !content.manifests?.length) return
    const object = { apiVersion: 'v1', kind: 'Namespace', metadata: { name: namespace } }
    if (namespace !== 'default' && !(await hasObject(cluster.client, object))) {
      this.#own.hasNamespace = true
      await cluster.apply(object)
    }
    if (content.chart !== undefined && internals.cleanups) {
      const releases = await this.#helm(
        ['list', '--short', '--deployed', '--failed', '--pending'],
        internals.closed,
      )
      if (releases.split('\n').includes(this.#release))
        throw new Error(
          `the namespace ${namespace} already has a release ${this.#release}; uninstall it, or choose another namespace`,
        )
      this.#own.hasRelease = true
    }
    await this.upgrade(content, internals.closed)
  }

  /** Returns without waiting for pods. Helm waits for its hooks. */
  async upgrade(
    { chart, values = [], set = {}, manifests = [] }: ReleaseContent,
    signal: AbortSignal,
  ): Promise<void> {
    const flags = [
      ...values.map((file) => `--values=${resolve(`${pathOf(file)}`)}`),
      ...Object.entries(set).map(([path, value]) => `--set-json=${path}=${JSON.stringify(value)}`),
    ]
    if (chart !== undefined || flags.length > 0) {
      if (chart !== undefined) this.#chart = resolve(`${pathOf(chart)}`)
      if (this.#chart === undefined) throw new RangeError('values need a chart, and deploy was given none')
      this.#valueFlags.push(...flags)
      await this.#helm(['upgrade', '--install', this.#release, this.#chart, ...this.#valueFlags], signal)
    }
    const objects = readManifests(manifests, this.#site.internals.settings)
    if (this.#site.internals.cleanups) await this.#claim(objects)
    await this.#site.cluster.apply(...objects)
  }

  /** A test must not change, and later remove, an object that somebody else has made. */
  async #claim(objects: readonly NamedObject[]): Promise<void> {
    const { cluster, namespace } = this.#site
    const keyOf = ({ kind, metadata }: NamedObject): string =>
      `${kind} ${metadata.namespace ?? 'default'}/${metadata.name}`
    for (const object of objects) {
      if ([...this.#own.objects].some((own) => keyOf(own) === keyOf(object))) continue
      if (!(await hasObject(cluster.client, object))) this.#own.objects.add(object)
      else if (object.kind !== 'Namespace' || object.metadata.name !== namespace)
        throw new Error(
          `the cluster already has the ${object.kind} ${object.metadata.name}; delete it, or test on a new cluster`,
        )
    }
  }

  /** Nothing else removes the claims of a StatefulSet, and the Services that lead to the replicas. */
  async #listLeftovers() {
    const { client } = this.#site.cluster
    const { namespace } = this.#site
    const claimClient = client.resource(persistentVolumeClaims, namespace)
    const serviceClient = client.resource(services, namespace)
    return [
      ...(await claimClient.list()).items.map(({ kind, metadata }) => ({
        kind,
        metadata,
        client: claimClient,
      })),
      ...(await serviceClient.list({ labelSelector: replicaKey })).items.map(({ kind, metadata }) => ({
        kind,
        metadata,
        client: serviceClient,
      })),
      ...(await podsAt(this.#site)).map(({ kind, metadata }) => ({
        kind,
        metadata,
        client: client.resource(pods, namespace),
      })),
    ]
  }

  /** The cluster is closing, so this uses only its client. */
  async #remove(
    earlier: readonly { readonly metadata: { readonly uid?: string | undefined } }[],
  ): Promise<void> {
    const { cluster, internals, namespace } = this.#site
    const { objects, hasRelease, hasNamespace } = this.#own
    const isInstalled = hasRelease || objects.size > 0
    const claims = (await podsAt(this.#site))
      .flatMap(({ spec }) => spec?.volumes ?? [])
      .map(({ persistentVolumeClaim }) => persistentVolumeClaim?.claimName)
    if (hasRelease) await this.#helm(['uninstall', this.#release, '--ignore-not-found'])
    for (const object of [...objects].reverse())
      if (await hasObject(cluster.client, object))
        await deleteObjects(cluster.client, [object]).catch(unlessGone)
    if (hasNamespace) await cluster.client.resource(namespaces).delete(namespace).catch(unlessGone)
    const { clock } = internals.platform
    for (
      const endMs = clock.monotonicMs() + internals.settings.timeoutMs;
      ;
      await sleep(clock, removalPollMs)
    ) {
      const left = (await this.#listLeftovers())
        .filter(({ metadata }) => !earlier.some((one) => one.metadata.uid === metadata.uid))
        .filter(({ kind }) => isInstalled || kind === services.kind)
        .filter(
          ({ kind, metadata }) => kind !== persistentVolumeClaims.kind || claims.includes(metadata.name),
        )
      const hasLeftNamespace =
        hasNamespace &&
        (await hasObject(cluster.client, {
          apiVersion: 'v1',
          kind: 'Namespace',
          metadata: { name: namespace },
        }))
      if (left.length === 0 && !hasLeftNamespace) return
      if (clock.monotonicMs() > endMs)
        throw new Error(`timed out while removing the application from the namespace ${namespace}`)
      for (const { client, metadata } of left)
        await client.delete(`${metadata.name}`, { gracePeriodSeconds: 1 }).catch(unlessGone)
    }
  }

  /** @returns its output @throws Error with Helm's complaint */
  async #helm(args: readonly string[], signal?: AbortSignal): Promise<string> {
    const { internals, namespace } = this.#site
    const { processes } = createNodePlatform({ component: 'library', logLevel: 'silent' })
    const command = {
      command: 'helm',
      args: [...args, `--namespace=${namespace}`, `--kubeconfig=${internals.kubeconfigPath()}`],
    }
    const { code, stdout, stderr } = await processes
      .run({ ...command, timeoutMs: helmTimeoutMs, allowFailure: true, signal })
      .catch((cause: unknown) => {
        signal?.throwIfAborted()
        throw new Error(
          codeOf(cause) === 'ENOENT' ? 'a chart needs helm, which is not on the PATH' : messageOf(cause),
          { cause },
        )
      })
    if (code !== 0) throw new Error(`helm ${args[0]} failed: ${stderr.trim()}`)
    return stdout
  }
}

function releaseNameOf(chart: string | URL | undefined): string {
  const name = basename(resolve(pathOf(chart) ?? 'release')).toLowerCase()
  return /[a-z][a-z0-9]*(-[a-z][a-z0-9]*)*/.exec(name)?.[0] ?? 'release'
}

function unlessGone(error: unknown): void {
  if (!isNotFound(error)) throw error
}
