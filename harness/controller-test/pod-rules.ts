/** Scripts the pods that a controller creates, which a test has no other way to annotate. */
import { readFileSync } from 'node:fs'
import { isArray, isObject, trusted } from '../../lib/api/meta/json.ts'
import { matchesLabels, parseLabelSelector } from '../../lib/api/meta/selector.ts'
import { parseYaml } from '../../lib/api/meta/yaml.ts'
import type { Container } from '../../lib/api/types.ts'
import type { KubeletPod } from '../../kubelet/pods/pod.ts'
import {
  type ContainerScript,
  containerScript,
  type DefaultAnnotations,
  scriptAnnotationPrefix,
} from '../../kubelet/runtime/fake/pod-script.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { decodeTextFile } from '../../lib/platform/encoding/text-encoding.ts'
import type { ControllerTestOptions } from './types.ts'

const nestingMax = 10

/** Later rules override earlier ones. @throws TypeError that names the invalid rule */
export function readPodRules(source: NonNullable<ControllerTestOptions['pods']>): DefaultAnnotations {
  const isFile = typeof source === 'string' || source instanceof URL
  return isFile ? parsePodRules(decodeTextFile(readFileSync(source))) : podRulesOf(source)
}

export function parsePodRules(text: string): DefaultAnnotations {
  return podRulesOf(parseYaml(text, nestingMax).value)
}

export function combinePodRules(all: readonly (DefaultAnnotations | undefined)[]): DefaultAnnotations {
  return (pod) => Object.fromEntries(all.flatMap((rules) => Object.entries(rules?.(pod) ?? {})))
}

/** A simulated container has nothing to start, so waiting for its probes would only cost time. */
export const defaultPodRules: DefaultAnnotations = () => ({ [`${scriptAnnotationPrefix}probe-delay`]: '0s' })

/** The script that the simulated kubelet would run for a container. Undefined if an annotation is invalid. */
export function scriptOf(
  pod: KubeletPod,
  { name, command = ['unknown'], args = [] }: Container,
  rules: DefaultAnnotations | undefined,
): ContainerScript | undefined {
  const annotations = { ...rules?.(pod), ...pod.metadata.annotations }
  try {
    return containerScript(
      { ...pod, metadata: { ...pod.metadata, annotations } },
      trusted({ arguments: [...command, ...args], owner: { kind: 'main', containerName: name } }),
    )
  } catch {
    return undefined
  }
}

function podRulesOf(given: unknown): DefaultAnnotations {
  if (!isArray(given)) throw new TypeError('the rules for pods must be a list')
  const rules = given.map((rule, index) => {
    try {
      if (!isObject(rule)) throw new Error('expected an object')
      const { selector = '', ...settings } = rule
      const texts = Object.entries(settings).map(
        ([key, value]) =>
          [scriptAnnotationPrefix + key, typeof value === 'string' ? value : JSON.stringify(value)] as const,
      )
      for (const [key, text] of texts) validate(key, text)
      return { selector: parseLabelSelector(String(selector)), texts }
    } catch (cause) {
      throw new TypeError(`rule ${index + 1} for pods is invalid: ${messageOf(cause)}`, { cause })
    }
  })
  return ({ metadata }) =>
    Object.fromEntries(
      rules.filter(({ selector }) => matchesLabels(selector, metadata.labels)).flatMap(({ texts }) => texts),
    )
}

/** Validates an annotation by applying it to a pod that has the container which the annotation names. */
function validate(key: string, text: string): void {
  const [, name = 'main'] = key.slice(scriptAnnotationPrefix.length).split('.')
  const pod = trusted<KubeletPod>({
    metadata: { annotations: { [key]: text } },
    spec: { containers: [{ name }] },
  })
  containerScript(pod, trusted({ arguments: [], owner: { kind: 'main', containerName: name } }))
}
