/**
 * Decides how a pod's simulated container behaves, from its command and the pod's `simulation.skedia.dev/*`
 * annotations. See docs/guides/simulated-pods.md.
 */
import { isArray, isObject } from '../../../lib/api/meta/json.ts'
import { parseDuration } from '../../../lib/api/meta/time.ts'
import { parseYaml } from '../../../lib/api/meta/yaml.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import { allContainersOf } from '../../pods/pod-model.ts'
import type { KubeletPod } from '../../pods/pod.ts'
import { type ContainerOwner, type ContainerSpec, RuntimeError } from '../oci-runtime.ts'
import { type FakeProgram, fakeProgram } from './fake-program.ts'

export const scriptAnnotationPrefix = 'simulation.skedia.dev/'
const settings = ['exit-code', 'exit-after', 'ready-after', 'probe-delay', 'log', 'exec'] as const
const execNestingMax = 10
type Setting = (typeof settings)[number]

/** Times count from the start of the container. */
export interface ContainerScript extends FakeProgram {
  /** Undefined if it never becomes ready. */
  readonly readyAfterMs: number | undefined
  /** Limits the `initialDelaySeconds` of its probes. */
  readonly probeDelayMsMax?: number | undefined
  /** The first one that matches applies. */
  readonly execResults: readonly ScriptedExec[]
}

export interface ScriptedExec {
  /** A part of the command line, whose words are joined by spaces. */
  readonly match: string
  readonly stdout: string
  readonly stderr: string
  readonly exitCode: number
}

/** Annotations that a pod counts as having, unless it has its own. */
export type DefaultAnnotations = (pod: KubeletPod) => Readonly<Record<string, string>>

export type ScriptedSpec = Pick<ContainerSpec, 'arguments' | 'owner'>

/** @throws RuntimeError if an annotation is invalid */
export function containerScript(pod: KubeletPod | undefined, spec: ScriptedSpec): ContainerScript {
  if (pod === undefined) return { ...fakeProgram(spec.arguments), readyAfterMs: 0, execResults: [] }
  const program = fakeProgram(spec.arguments, { isTask: isTask(pod, spec.owner) })
  const given = settingsOf(pod, spec.owner)
  const delayMs = (setting: Setting, defaultMs: number | undefined): number | undefined => {
    const text = given.get(setting)
    if (text === undefined) return defaultMs
    if (text === 'never') return undefined
    const ms = parseDuration(text) ?? -1
    return ms >= 0 ? ms : refuse(setting, `expected a duration such as 5s, or never, found "${text}"`)
  }
  const code = given.get('exit-code')
  if (code !== undefined && !isExitCode(code)) refuse('exit-code', `expected 0 to 255, found "${code}"`)
  return {
    lines: given.get('log')?.replace(/\n$/, '').split('\n') ?? program.lines,
    exitCode: code === undefined ? program.exitCode : Number(code),
    endsAfterMs: delayMs('exit-after', program.endsAfterMs ?? (code === undefined ? undefined : 0)),
    readyAfterMs: delayMs('ready-after', 0),
    probeDelayMsMax: delayMs('probe-delay', undefined),
    execResults: parseExecResults(given.get('exec')),
  }
}

function parseExecResults(text: string | undefined): readonly ScriptedExec[] {
  if (text === undefined) return []
  const expected = 'expected a list of objects with the strings match, stdout and stderr, and an exitCode'
  let items: unknown
  try {
    items = parseYaml(text, execNestingMax).value
  } catch (error) {
    refuse('exec', `${expected}: ${messageOf(error)}`)
  }
  return (isArray(items) ? items : refuse('exec', expected)).map((item) => {
    const { match = '', stdout = '', stderr = '', exitCode = 0, ...others } = isObject(item) ? item : { item }
    const areTexts = typeof match === 'string' && typeof stdout === 'string' && typeof stderr === 'string'
    if (areTexts && isExitCode(String(exitCode)) && Object.keys(others).length === 0)
      return { match, stdout, stderr, exitCode: Number(exitCode) }
    return refuse('exec', `${expected}, found ${JSON.stringify(item)}`)
  })
}

function isExitCode(text: string): boolean {
  return /^\d+$/.test(text) && Number(text) <= 255
}

/** Whether something waits for the container to finish. */
function isTask({ metadata, spec }: KubeletPod, { kind, containerName }: ContainerOwner): boolean {
  if (kind === 'init')
    return spec.initContainers?.find(({ name }) => name === containerName)?.restartPolicy !== 'Always'
  const isJob = metadata.ownerReferences?.some((owner) => owner.kind === 'Job') ?? false
  return kind === 'main' && (isJob || metadata.annotations?.['helm.sh/hook'] !== undefined)
}

/** `SETTING.CONTAINER` takes precedence over `SETTING`, which applies to all of `spec.containers`. */
function settingsOf(pod: KubeletPod, { kind, containerName }: ContainerOwner): ReadonlyMap<Setting, string> {
  const given = new Map<Setting, string>()
  for (const [annotation, value] of Object.entries(pod.metadata.annotations ?? {})) {
    if (!annotation.startsWith(scriptAnnotationPrefix)) continue
    const key = annotation.slice(scriptAnnotationPrefix.length)
    const [name, target] = key.split('.')
    const setting = settings.find((one) => one === name) ?? refuse(key, `expected ${settings.join(', ')}`)
    if (target !== undefined && !allContainersOf(pod).some((container) => container.name === target))
      refuse(key, `the pod has no container "${target}"`)
    const isDefault = target === undefined && kind === 'main' && !given.has(setting)
    if (isDefault || target === containerName) given.set(setting, value)
  }
  return given
}

function refuse(key: string, problem: string): never {
  throw new RuntimeError('E_RUNTIME_CREATE', `invalid annotation ${scriptAnnotationPrefix}${key}: ${problem}`)
}
