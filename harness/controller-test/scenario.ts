/** Reads a scenario directory: manifests to apply, delete or wait for, and scripts, in file-name order. */
import { readdirSync, statSync } from 'node:fs'
import { basename, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { DefaultAnnotations } from '../../kubelet/runtime/fake/pod-script.ts'
import { fieldOf, isArray, isObject } from '../../lib/api/meta/json.ts'
import { startCommand } from '../../cluster/library/clients/program.ts'
import type { ClusterState } from '../../cluster/library/clients/types.ts'
import {
  deleteObjects,
  isFirst,
  type NamedObject,
  parseManifests,
  readManifests,
} from '../../cluster/library/manifests.ts'
import type { Cluster } from '../../cluster/library/types.ts'
import { isSecret } from '../report/object-events.ts'
import { parsePodRules, readPodRules } from './pod-rules.ts'
import type { ScenarioStep } from './types.ts'
import { isWebhookFailure } from './webhook-errors.ts'

export interface PreparedStep extends ScenarioStep {
  /** The objects that the step applies, if it is a manifest. */
  readonly objects?: readonly NamedObject[]
  /** Set for a `*.pods.yaml` file, which is not a step but applies to the whole scenario. */
  readonly podRules?: DefaultAnnotations
  /** Describes what the step's `*.wait.yaml` files demand and does not hold yet. Undefined if all holds. */
  readonly unmet?: (state: ClusterState) => string | undefined
}

const podRulesName = /\.pods\.yaml$/i
const outputLinesMax = 20
const webhookRetry = { delayMs: 100, attemptsMax: 300 }

export function readScenario(location: string | URL): readonly PreparedStep[] {
  const path = typeof location === 'string' ? resolve(location) : fileURLToPath(location)
  if (!statSync(path).isDirectory()) return withStep([], path)
  return readdirSync(path)
    .filter((name) => !/^\.|~$|\.(md|txt)$|^kustomization\./i.test(name))
    .sort(new Intl.Collator('en', { numeric: true }).compare)
    .map((name) => resolve(path, name))
    .filter((file) => statSync(file).isFile())
    .reduce(withStep, [])
}

export function stepsOfFiles(files: Readonly<Record<string, string>>): readonly PreparedStep[] {
  return Object.entries(files).map(([name, text]) =>
    podRulesName.test(name)
      ? { name, run: () => {}, podRules: parsePodRules(text) }
      : manifestStep(name, parseManifests(text, name)),
  )
}

/** Adds the file at `path` to the steps. A `*.wait.yaml` file becomes a condition of the step before it. */
function withStep(steps: readonly PreparedStep[], path: string): readonly PreparedStep[] {
  const name = basename(path)
  if (!/\.(ya?ml|json)$/i.test(name)) return [...steps, scriptStep(path)]
  if (podRulesName.test(name)) return [...steps, { name, run: () => {}, podRules: readPodRules(path) }]
  const objects = readManifests([path])
  if (!/\.wait\.\w+$/i.test(name)) return [...steps, manifestStep(name, objects)]
  const last = steps.at(-1)
  if (last === undefined || last.podRules)
    throw new TypeError(`${path} must sort after the step that it waits for`)
  const unmet: PreparedStep['unmet'] = (state) => last.unmet?.(state) ?? unmetCondition(objects, state)
  return [...steps.slice(0, -1), { ...last, unmet }]
}

function manifestStep(name: string, objects: readonly NamedObject[]): PreparedStep {
  if (/\.delete\.\w+$/i.test(name)) {
    const run = async (cluster: Cluster): Promise<void> => {
      for (const object of objects)
        await despiteRestarts(cluster, () => deleteObjects(cluster.client, [object]))
    }
    return { name, run }
  }
  return {
    name,
    objects,
    converges: /\.converge\.\w+$/i.test(name),
    isBad: /\.bad\.\w+$/i.test(name),
    // Objects are applied one by one, so that a retry does not apply an earlier one again. That would undo
    // what a webhook has done to the object at its creation.
    run: async (cluster) => {
      for (const object of objects.toSorted((a, b) => Number(isFirst(b)) - Number(isFirst(a))))
        await despiteRestarts(cluster, () => cluster.apply(object))
    },
  }
}

/** Retries a write, as a user would, while the controller restarts and its webhooks are unavailable. */
async function despiteRestarts(cluster: Cluster, write: () => Promise<void>): Promise<void> {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await write()
    } catch (error) {
      if (!isWebhookFailure(error) || attempt === webhookRetry.attemptsMax) throw error
      await cluster.sleep(webhookRetry.delayMs)
    }
  }
}

function scriptStep(path: string): PreparedStep {
  const isExecutable = (statSync(path).mode & 0o111) !== 0
  if (!isExecutable && !path.endsWith('.sh'))
    throw new TypeError(`step ${path} is neither a manifest nor executable; run chmod +x on it, or move it`)
  const command = isExecutable ? [path] : ['sh', '-e', path]
  return {
    name: basename(path),
    run: ({ kubeconfigPath }, signal) => runScript(command, kubeconfigPath, signal),
  }
}

async function runScript(
  command: readonly string[],
  kubeconfigPath: string,
  signal: AbortSignal,
): Promise<void> {
  const output: string[] = []
  const script = await startCommand({ command, kubeconfigPath }, (line) => {
    if (output.push(line) > outputLinesMax) output.shift()
  })
  signal.addEventListener('abort', script.kill)
  const failure = await script.exited
  signal.removeEventListener('abort', script.kill)
  if (failure !== undefined) throw new Error([`the script ${failure}`, ...output].join('\n'))
}

/**
 * The condition of a `*.wait.yaml` file: each of its objects exists and has at least the given fields.
 * @returns the first difference, or undefined if the condition holds
 */
export function unmetCondition(wanted: readonly NamedObject[], state: ClusterState): string | undefined {
  for (const { apiVersion: _version, ...fields } of wanted) {
    const { name, namespace } = fields.metadata
    const found = state.get(fields.kind, name, namespace)
    const difference = found === undefined ? 'does not exist' : differenceOf(fields.kind, fields, found, '')
    if (difference !== undefined) return `${fields.kind} ${name} ${difference}`
  }
  return undefined
}

/** Describes the first difference, if any. Each item of a wanted list must match some item, in any order. */
function differenceOf(kind: string, wanted: unknown, found: unknown, path: string): string | undefined {
  if (isObject(wanted))
    return Object.entries(wanted)
      .map(([key, value]) => differenceOf(kind, value, fieldOf(found, key), `${path}.${key}`))
      .find((difference) => difference !== undefined)
  const holds = isArray(wanted)
    ? wanted.every(
        (item) => isArray(found) && found.some((one) => differenceOf(kind, item, one, path) === undefined),
      )
    : wanted === (found ?? null)
  if (holds) return undefined
  return isSecret(kind, path.slice(1))
    ? `does not have the expected ${path.slice(1)}`
    : `has ${path.slice(1)}: ${JSON.stringify(found ?? null)}, expected ${JSON.stringify(wanted)}`
}
