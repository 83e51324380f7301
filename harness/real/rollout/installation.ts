/** Installs an application from a Helm chart and manifests, and upgrades it. */
import { basename, resolve } from 'node:path'
import { findStoredObject, pathOf, readManifests } from '../../../cluster/library/manifests.ts'
import type { Manifest } from '../../../cluster/library/types.ts'
import { codeOf, messageOf } from '../../../lib/platform/assert.ts'
import { createNodePlatform } from '../../../lib/platform/node/platform.ts'
import type { ApplicationSite } from './site.ts'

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

export class Installation {
  readonly #site: ApplicationSite
  readonly #release: string
  #chart: string | undefined
  /** The flags for the values so far. Helm lets a later one win. */
  readonly #valueFlags: string[] = []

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
    const { cluster, internals, namespace, belongings } = this.#site
    if (!hasContent(content)) return
    const object = { apiVersion: 'v1', kind: 'Namespace', metadata: { name: namespace } }
    const createsNamespace = namespace !== 'default' && !(await findStoredObject(cluster.client, object))
    await belongings?.begin({ createsNamespace })
    if (createsNamespace) await cluster.apply(object)
    if (content.chart !== undefined && belongings) {
      const releases = await this.#helm(
        ['list', '--short', '--deployed', '--failed', '--pending'],
        internals.closed,
      )
      if (releases.split('\n').includes(this.#release))
        throw new Error(
          `the namespace ${namespace} already has a release ${this.#release}; uninstall it, or choose another namespace`,
        )
      belongings.addRelease(this.#release, () =>
        this.#helm(['uninstall', this.#release, '--ignore-not-found']),
      )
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
    await this.#site.belongings?.add(objects)
    await this.#site.cluster.apply(...objects)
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

export function hasContent({ chart, manifests = [] }: ReleaseContent): boolean {
  return chart !== undefined || manifests.length > 0
}
