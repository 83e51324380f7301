/** Finds the Deployment and container whose place the program takes, and derives its command line. */
import { basename } from 'node:path'
import { trusted } from '../../../lib/api/meta/json.ts'
import type { Container, Deployment, PodTemplateSpec } from '../../../lib/api/types.ts'
import { scriptAnnotationPrefix } from '../../../kubelet/runtime/fake/pod-script.ts'
import type { NamedObject } from '../../../cluster/library/manifests.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import { storedFormOf } from './stored-form.ts'

export interface ProjectWorkload {
  /** A Deployment or a StatefulSet. */
  readonly object: NamedObject
  readonly name: string
  readonly namespace: string
  readonly template: PodTemplateSpec
  readonly container: Container
}

/**
 * If a container runs one of these interpreters, its arguments name files in the image, so they are not
 * passed to the user's program.
 */
const interpreters = /^((ba|da|a)?sh|python[\d.]*|node|java|dotnet|ruby|tini|dumb-init)$/
/** These build tools would interpret the controller's flags as their own, so they are given none. */
const buildTools = /^(make|npm|yarn|pnpm|mvnw?|gradlew?)$/

/** @throws TypeError if `wanted` is not there, or if the choice is ambiguous without it */
export function findWorkload(
  objects: readonly NamedObject[],
  program: readonly string[],
  wanted: string | undefined,
): ProjectWorkload | undefined {
  const all = objects.map((object) => workloadOf(object)).filter(isDefined)
  const names = all.map(({ name }) => name).join(', ') || 'none'
  if (wanted !== undefined) {
    const found = all.find(({ name }) => name === wanted)
    if (found) return found
    throw new TypeError(`the manifests have no Deployment ${wanted}; they have ${names}`)
  }
  if (all.length <= 1) return all[0]
  const binary = basename(program[0] ?? '')
  const clues = [
    ({ container }: ProjectWorkload) => basename(container.command?.[0] ?? '') === binary,
    ({ template }: ProjectWorkload) => template.metadata?.labels?.['control-plane'] !== undefined,
    ({ template }: ProjectWorkload) => template.spec?.serviceAccountName !== undefined,
  ]
  const [found] = clues.map((clue) => all.filter(clue)).find(({ length }) => length === 1) ?? []
  if (found) return found
  throw new TypeError(`choose the controller's Deployment with --deployment; the manifests have ${names}`)
}

function workloadOf(object: NamedObject): ProjectWorkload | undefined {
  if (object.apiVersion !== 'apps/v1' || !['Deployment', 'StatefulSet'].includes(object.kind))
    return undefined
  const template = storedFormOf<Deployment>(object).spec?.template
  const containers = template?.spec?.containers ?? []
  const preferred = template?.metadata?.annotations?.['kubectl.kubernetes.io/default-container'] ?? 'manager'
  const container =
    containers.find(({ name }) => name === preferred) ??
    containers.find(({ name }) => !name.includes('proxy')) ??
    containers[0]
  const { name, namespace = 'default' } = object.metadata
  return template && container && { object, name, namespace, template, container }
}

/** One replica whose simulated pod starts at once, on any node. It gives the program an identity. */
export function placeholderOf({ object, template }: ProjectWorkload): NamedObject {
  const {
    serviceAccountName,
    automountServiceAccountToken,
    securityContext,
    containers = [],
  } = template.spec ?? {}
  const spec = {
    serviceAccountName,
    automountServiceAccountToken,
    securityContext,
    containers: containers.map(({ name, image, imagePullPolicy, ports, env, securityContext }) => ({
      name,
      image,
      imagePullPolicy,
      ports,
      securityContext,
      env: env?.filter(({ valueFrom }) => valueFrom === undefined),
    })),
  }
  // The scenario's rules for pods must not apply to the placeholder.
  const annotations = { ...template.metadata?.annotations, [`${scriptAnnotationPrefix}ready-after`]: '0s' }
  const metadata = { ...template.metadata, annotations }
  const whole = { ...trusted<Deployment>(object).spec, replicas: 1, template: { metadata, spec } }
  return trusted<NamedObject>({ ...object, spec: whole })
}

/**
 * The container's arguments that are added to `program`. If the user gave arguments too, those replace the
 * container's positional arguments and its flags of the same name.
 */
export function inheritedArguments(
  { command = [], args = [] }: Container,
  program: readonly string[],
): string[] {
  const [binary = '', ...given] = program.slice(program.findIndex((word) => !/^env$|^\w+=/.test(word)))
  if (interpreters.test(basename(command[0] ?? '')) || buildTools.test(basename(binary))) return []
  const words = [...command.slice(1), ...args]
  if (given.length === 0) return words
  const flagOf = (word: string): string | undefined => /^--?([^=]+)/.exec(word)?.[1]
  const givenFlags = new Set(given.map(flagOf))
  let isKept = false
  return words.filter((word) => {
    if (flagOf(word) !== undefined) isKept = !givenFlags.has(flagOf(word))
    return isKept
  })
}
