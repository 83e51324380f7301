/**
 * Reads the file of `skedia test-app`, and turns it into the options of `startCluster`, `deploy` and `test`.
 */
import { isMap, isNode, isScalar, isSeq, LineCounter } from 'yaml'
import { type NamedObject, readManifests } from '../../cluster/library/manifests.ts'
import type { StepLimits } from '../../harness/checkers/steps/step-record.ts'
import type { ReleaseContent } from '../../harness/real/rollout/installation.ts'
import type { PodCheck } from '../../harness/real/rollout/pod-checks.ts'
import type { ClientCommands, HttpRequests } from '../../harness/real/rollout/pod-clients.ts'
import type { StepPlan, TestStep } from '../../harness/real/rollout/step-plan.ts'
import { type SupportedVersion, latestVersion } from '../../lib/api/features.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import { parseLabelSelector } from '../../lib/api/meta/selector.ts'
import { syntaxTrees } from '../../lib/api/meta/yaml-syntax.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { parseDuration } from '../../lib/platform/encoding/duration.ts'
import { decodeTextFile } from '../../lib/platform/encoding/text-encoding.ts'
import type { Files } from '../../lib/platform/files.ts'
import { documentOf } from '../config/config-file.ts'
import { ConfigError } from '../config/config-values.ts'
import { MistakeAtPath, nameOfPath, requireSchema, type DocumentPath } from './schema-check.ts'
import { stepActions, testFileSchema } from './test-file-schema.ts'

export interface TestFile {
  readonly cluster: {
    readonly nodes: number
    readonly kubernetesVersion: SupportedVersion
    readonly images: readonly string[]
    readonly timeoutMs: number
  }
  /** The namespace that the file or its manifests name. */
  readonly namespace: string | undefined
  readonly install: Content & {
    readonly release?: string
    readonly selector?: string
    readonly primary?: PodCheck
    readonly settled?: PodCheck
  }
  readonly client: ({ readonly http: HttpRequests } | ClientCommands) & {
    readonly timeoutMs: number
    readonly labels?: Readonly<Record<string, string>>
  }
  readonly plan: StepPlan
}

type Content = Omit<ReleaseContent, 'manifests'> & { readonly manifests: readonly NamedObject[] }

/** The file as its schema describes it. */
interface Written {
  readonly cluster?: {
    nodes?: number
    kubernetesVersion?: string | number
    images?: Paths
    endpointLag?: Time
  }
  readonly install: WrittenContent & { release?: string; namespace?: string; timeout?: Time }
  readonly pods?: string
  readonly primary?: WrittenCheck
  readonly settled?: WrittenCheck
  readonly client: Partial<Omit<ClientCommands, 'files'>> & {
    http?: string | HttpRequests
    files?: Paths
    labels?: Record<string, string>
    timeout?: Time
  }
  readonly steps?: readonly WrittenStep[]
  readonly repeat?: number
  readonly gap?: Time
  readonly expect?: WrittenLimits
}

type Paths = string | readonly string[]
type Time = string | 0
type Action = keyof typeof stepActions
type WrittenCheck = string | { command?: string; container?: string; label?: string }
type WrittenContent = { chart?: string; values?: Paths; set?: Record<string, unknown>; manifests?: Paths }
type WrittenLimits = {
  lostWrites?: number | 'any'
  failedRequests?: number | 'any'
  outage?: Time
  stepTime?: Time
}
type WrittenStep = { [Name in Exclude<Action, 'upgrade'>]?: string } & {
  upgrade?: WrittenContent
  for?: Time
  expect?: WrittenLimits
}

const nestingMax = 16
const endpointLagMsMax = 60_000

/** `path` is absolute. @throws ConfigError that begins with the line of the mistake */
export function readTestFile(files: Files, path: string): TestFile {
  const text = decodeTextFile(files.readBytes(path)).replace(/\r\n?/g, '\n')
  const value = documentOf(text)
  if (value === null) throw new ConfigError('it is empty')
  try {
    if (typeof value === 'object' && 'apiVersion' in value)
      throw new MistakeAtPath(
        ['apiVersion'],
        'this is a manifest; name it in a test file, as install: {manifests: FILE}',
      )
    requireSchema(testFileSchema, value)
    return new Reader(files, path.slice(0, path.lastIndexOf('/')), trusted<Written>(value)).read()
  } catch (error) {
    if (!(error instanceof MistakeAtPath)) throw error
    throw new ConfigError(`line ${lineOf(text, error.path)}: ${error.message}`)
  }
}

/** Finds the mistakes that a schema cannot express. */
class Reader {
  readonly #files: Files
  readonly #directory: string
  readonly #file: Written
  readonly #kubernetesVersion: SupportedVersion

  constructor(files: Files, directory: string, file: Written) {
    this.#files = files
    this.#directory = directory
    this.#file = file
    this.#kubernetesVersion = trusted<SupportedVersion>(`${file.cluster?.kubernetesVersion ?? latestVersion}`)
  }

  read(): TestFile {
    const { cluster = {}, install, pods, primary, settled, steps, repeat, gap, expect } = this.#file
    const content = this.#content(['install'], install)
    if (content.chart === undefined && content.manifests.length === 0)
      refuse(['install'], 'needs a chart or manifests')
    if (pods !== undefined) blaming(['pods'], () => parseLabelSelector(pods))
    const endpointLagMs = cluster.endpointLag === undefined ? undefined : msOf(cluster.endpointLag)
    if (Number(endpointLagMs) > endpointLagMsMax) refuse(['cluster', 'endpointLag'], 'must be at most 1m')
    const owner = content.manifests.find(({ kind }) =>
      ['Deployment', 'StatefulSet', 'DaemonSet'].includes(kind),
    )
    return {
      cluster: {
        nodes: cluster.nodes ?? 3,
        kubernetesVersion: this.#kubernetesVersion,
        images: this.#paths(['cluster', 'images'], cluster.images),
        timeoutMs: positiveMsOf(['install', 'timeout'], install.timeout ?? '3m'),
      },
      namespace: install.namespace ?? owner?.metadata.namespace,
      install: {
        ...content,
        release: install.release,
        selector: pods,
        primary: checkOf(['primary'], primary),
        settled: checkOf(['settled'], settled),
      },
      client: this.#client(),
      plan: {
        steps: steps?.map((step, index) => this.#step(['steps', index], step)),
        repeat,
        gapMs: gap === undefined ? undefined : msOf(gap),
        expect: limitsOf(['expect'], expect),
        endpointLagMs,
      },
    }
  }

  #client(): TestFile['client'] {
    const { http, labels, timeout = '2s', files, ...commands } = this.#file.client
    const shared = { labels, timeoutMs: positiveMsOf(['client', 'timeout'], timeout) }
    if (http !== undefined) {
      const other = [...Object.keys(commands), ...(files ? ['files'] : [])][0]
      if (other !== undefined) refuse(['client', other], 'belongs to commands, and this client has http')
      const requests = typeof http === 'string' ? { url: http } : http
      if (!URL.canParse(requests.url)) refuse(['client', 'http'], `has an invalid URL: ${requests.url}`)
      if (/^(localhost|127\.)/.test(new URL(requests.url).hostname))
        refuse(
          ['client', 'http'],
          'must name a Service, such as http://web:8080, because the clients run in a pod',
        )
      return { ...shared, http: requests }
    }
    const { image, write, read } = commands
    if (image === undefined || write === undefined || read === undefined)
      return refuse(['client'], 'needs either http, or image, write and read')
    const paths = this.#paths(['client', 'files'], files)
    const directory = paths.find((path) => this.#files.stat(path)?.type === 'directory')
    if (directory !== undefined)
      refuse(['client', 'files'], `must name files, and ${directory} is a directory`)
    if (!write.includes('VALUE') && paths.length === 0)
      refuse(['client', 'write'], 'must store the value in $VALUE')
    return { ...shared, ...commands, image, write, read, files: paths }
  }

  #step(at: DocumentPath, { for: lasting, expect, ...actions }: WrittenStep): TestStep {
    const [action, second] = trusted<readonly Action[]>(Object.keys(actions))
    if (action === undefined) return refuse(at, `needs one of ${Object.keys(stepActions).join(', ')}`)
    if (second !== undefined)
      throw new MistakeAtPath(
        [...at, second],
        `a step does one thing, and this one has ${action} and ${second}; begin the line with "- "`,
      )
    if (lasting !== undefined && ['delete', 'restart', 'upgrade'].includes(action))
      refuse([...at, 'for'], `does not apply to ${action}, which ends when the new pods are ready`)
    const shared = {
      expect: limitsOf([...at, 'expect'], expect),
      ...(lasting !== undefined && { durationMs: Math.ceil(msOf(lasting)) }),
    }
    if (action === 'upgrade') {
      if (Object.keys(actions.upgrade ?? {}).length === 0)
        refuse([...at, action], 'needs a chart, values, set or manifests')
      return { kind: action, ...this.#content([...at, action], actions.upgrade ?? {}), ...shared }
    }
    const target = `${actions[action]}`
    if (/^(node\/)?(primary|secondary)$/.test(target) && this.#file.primary === undefined)
      refuse([...at, action], `names the ${target}, so the file needs the key primary`)
    if (action !== 'partition') return trusted<TestStep>({ kind: action, target, ...shared })
    return {
      kind: 'split',
      target,
      with: [],
      from: [target.startsWith('node/') ? 'node/all' : 'all'],
      ...shared,
    }
  }

  #content(at: DocumentPath, { chart, values, set, manifests }: WrittenContent): Content {
    if (this.#file.install.chart === undefined && (chart ?? values ?? set) !== undefined)
      refuse(at, 'has keys of a Helm release, so install needs a chart')
    if (chart !== undefined && /^\w+:\/\//.test(chart))
      refuse([...at, 'chart'], 'must be a path; download the chart with helm pull')
    const [path] = this.#paths([...at, 'chart'], chart)
    if (path !== undefined && !path.endsWith('.tgz') && !this.#files.exists(`${path}/Chart.yaml`))
      refuse([...at, 'chart'], `is no chart: ${path} has no Chart.yaml`)
    const paths = this.#paths([...at, 'manifests'], manifests)
    return {
      chart: path,
      values: this.#paths([...at, 'values'], values),
      set,
      manifests: blaming([...at, 'manifests'], () =>
        readManifests(paths, { kubernetesVersion: this.#kubernetesVersion }),
      ),
    }
  }

  /** Paths are relative to the test file. */
  #paths(at: DocumentPath, written: Paths = []): readonly string[] {
    return [written].flat().map((given, index) => {
      const path = given.startsWith('/') ? given : `${this.#directory}/${given.replace(/^\.\//, '')}`
      if (!this.#files.exists(path))
        throw new MistakeAtPath([...at, index], `${nameOfPath(at)} names ${path}, which does not exist`)
      return path
    })
  }
}

function checkOf(at: DocumentPath, check: WrittenCheck | undefined): PodCheck | undefined {
  if (typeof check !== 'object') return check
  const { command, container, label } = check
  if (command !== undefined && label === undefined) return { command, container }
  if (label === undefined || Object.keys(check).length > 1)
    return refuse(at, 'needs either a command or a label')
  blaming([...at, 'label'], () => parseLabelSelector(label))
  return { label }
}

function limitsOf(
  at: DocumentPath,
  { outage, stepTime, ...counts }: WrittenLimits = {},
): Partial<StepLimits> {
  return {
    ...counts,
    ...(outage !== undefined && { outageMs: outage === 'any' ? outage : msOf(outage) }),
    ...(stepTime !== undefined && { stepTimeMs: positiveMsOf([...at, 'stepTime'], stepTime) }),
  }
}

function msOf(time: Time): number {
  return Number(parseDuration(`${time}`))
}

function positiveMsOf(at: DocumentPath, time: Time): number {
  const ms = Math.ceil(msOf(time))
  return ms > 0 && ms <= 3_600_000 ? ms : refuse(at, 'must be more than 0, and at most 1h')
}

function refuse(at: DocumentPath, predicate: string): never {
  throw new MistakeAtPath(at, `${nameOfPath(at)} ${predicate}`)
}

function blaming<T>(at: DocumentPath, work: () => T): T {
  try {
    return work()
  } catch (error) {
    throw new MistakeAtPath(at, `${nameOfPath(at)}: ${messageOf(error)}`)
  }
}

/** The line of the last key or item of `path` that the text has. */
function lineOf(text: string, path: DocumentPath): number {
  const lines = new LineCounter()
  const documents = [...syntaxTrees(text, lines, nestingMax)]
  let node: unknown = documents.map(({ contents }) => contents).find((contents) => isMap(contents))
  let marked = node
  for (const part of path) {
    const pair = isMap(node) ? node.items.find(({ key }) => isScalar(key) && key.source === part) : undefined
    node = isSeq(node) ? node.items[Number(part)] : pair?.value
    marked = pair?.key ?? node ?? marked
  }
  return lines.linePos((isNode(marked) && marked.range?.[0]) || 0).line
}
