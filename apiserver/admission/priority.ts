/**
 * Priority sets a pod's priority from its PriorityClass, falling back to the default class and then to 0. It
 * does not restrict which namespaces can use the system classes.
 * Source: k8s.io/kubernetes plugin/pkg/admission/priority.
 */
import { asKind } from '../../lib/api/meta/as-kind.ts'
import { withDefaults, withFields } from '../../lib/api/meta/json.ts'
import { forbidden } from '../../lib/api/meta/status.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import { priorityClasses } from '../../lib/api/scheduling/priority-class.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import type { PodSpec, PriorityClass } from '../../lib/api/types.ts'
import { lookUpObject, listObjectsOf, type Lookup } from './lookup.ts'
import { type AdmissionPlugin, type Attributes, isCore } from './plugin.ts'

interface Chosen {
  readonly name: string
  readonly value: number
  readonly preemptionPolicy: string
}

const none: Chosen = { name: '', value: 0, preemptionPolicy: 'PreemptLowerPriority' }

export function priority(lookup: Lookup): AdmissionPlugin {
  return {
    name: 'Priority',
    async mutate(attributes, object) {
      const isPod = isCore(attributes, 'pods') && attributes.subresource === ''
      if (!isPod) return object
      return attributes.oldObject
        ? keepPriority(object, attributes.oldObject)
        : await withPriority(lookup, attributes, object)
    },
    async validate(attributes) {
      const isClass =
        attributes.kind.group === 'scheduling.k8s.io' && attributes.kind.resource === 'priorityclasses'
      if (isClass && attributes.object && attributes.operation !== 'DELETE')
        await refuseSecondDefault(lookup, attributes, asKind('PriorityClass', attributes.object))
    },
  }
}

/** An update may omit the fields that this plugin set on create. */
function keepPriority(object: KubeObject, oldObject: KubeObject): KubeObject {
  const { spec } = asKind('Pod', object)
  const { priority, preemptionPolicy } = asKind('Pod', oldObject).spec ?? {}
  return withFields(object, { spec: spec && withDefaults(spec, { priority, preemptionPolicy }) })
}

async function withPriority(lookup: Lookup, attributes: Attributes, object: KubeObject): Promise<KubeObject> {
  const pod = asKind('Pod', object)
  const name = pod.spec?.priorityClassName ?? ''
  const chosen = name === '' ? await defaultClass(lookup) : await namedClass(lookup, attributes, name)
  const given = pod.spec?.priority
  if (given !== undefined && given !== chosen.value)
    throw forbidden(
      attributes.kind,
      attributes.name,
      `the integer value of priority (${given}) must not be provided in pod spec; priority admission controller computed ${chosen.value} from the given PriorityClass name`,
    )
  const policy = pod.spec?.preemptionPolicy
  if (policy !== undefined && policy !== chosen.preemptionPolicy)
    throw forbidden(
      attributes.kind,
      attributes.name,
      `the string value of PreemptionPolicy (${policy}) must not be provided in pod spec; priority admission controller computed ${chosen.preemptionPolicy} from the given PriorityClass name`,
    )
  return {
    ...pod,
    spec: withFields<Partial<PodSpec>>(pod.spec ?? {}, {
      priorityClassName: chosen.name || pod.spec?.priorityClassName,
      priority: chosen.value,
      preemptionPolicy: chosen.preemptionPolicy,
    }),
  }
}

async function namedClass(lookup: Lookup, attributes: Attributes, name: string): Promise<Chosen> {
  const found = await lookUpObject(lookup, priorityClasses, '', name)
  if (!found)
    throw forbidden(attributes.kind, attributes.name, `no PriorityClass with name ${name} was found`)
  return chosenOf(found)
}

async function defaultClass(lookup: Lookup): Promise<Chosen> {
  const all = await listObjectsOf(lookup, priorityClasses, undefined)
  const defaults = all.filter((candidate) => candidate.globalDefault === true)
  const lowest = defaults.reduce<Persisted<PriorityClass> | undefined>(
    (least, candidate) => (least === undefined || candidate.value < least.value ? candidate : least),
    undefined,
  )
  return lowest ? chosenOf(lowest) : none
}

function chosenOf(found: Persisted<PriorityClass>): Chosen {
  return {
    name: found.metadata.name,
    value: found.value,
    preemptionPolicy: found.preemptionPolicy ?? 'PreemptLowerPriority',
  }
}

async function refuseSecondDefault(
  lookup: Lookup,
  attributes: Attributes,
  object: PriorityClass,
): Promise<void> {
  if (object.globalDefault !== true) return
  const present = await defaultClass(lookup)
  if (present.name === '' || present.name === attributes.name) return
  throw forbidden(
    attributes.kind,
    attributes.name,
    `PriorityClass ${present.name} is already marked as default. Only one default can exist`,
  )
}
