/** Proposes changes to a custom resource from its CRD's schema. Some of them may be invalid. */
import { fieldOf, isArray, isObject, setField } from '../../../lib/api/meta/json.ts'
import type { JSONSchemaProps } from '../../../lib/api/types.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import { pick, type Random } from '../../../lib/platform/random.ts'

export interface FieldEdit {
  readonly path: readonly (string | number)[]
  readonly value: unknown
  /** Whether the value is one that the schema allows, but that no controller can make work. */
  readonly isBad: boolean
}

interface Field {
  readonly path: FieldEdit['path']
  readonly schema: JSONSchemaProps
  readonly value: unknown
  /** A weight below 1 moves the field forward in the order of proposals. */
  readonly weight?: number
}

/** A change of these fields would test Kubernetes' own types, or an identity, more than the controller. */
const avoidedFields =
  /^(securityContext|\w*[pP]robe|lifecycle|ports|host\w+|tty|stdin\w*|\w*[sS]elector|affinity)$/
const metadataDepthMax = 5

/**
 * Proposes changes in a seeded order. The order favours boolean switches, sizes and images, fields that the
 * sample sets, and shallow fields. The best switch comes first, because it makes a controller both create and
 * delete objects.
 */
export function proposeChanges(
  sample: object,
  schema: JSONSchemaProps,
  random: Random,
): readonly FieldEdit[] {
  const changes = inputsOf(sample, schema)
    .flatMap((field) => {
      const isTypical = isSwitch(field) || /replicas$|size$|image$/i.test(String(field.path.at(-1)))
      const weight =
        field.path.length * (field.value === undefined ? 3 : 1) * (isTypical ? 0.4 : 1) * (field.weight ?? 1)
      const rank = (0.5 + random.float()) * weight
      const proposals = [goodValue(field, random), badValue(field)]
      return proposals
        .map((value, index) =>
          value === undefined ? undefined : { rank, change: { path: field.path, value, isBad: index === 1 } },
        )
        .filter(isDefined)
    })
    .sort((a, b) => a.rank - b.rank)
    .map(({ change }) => change)
  const best = changes.find((change) => !change.isBad && isSwitch(change))
  return best ? [best, ...changes.filter((change) => change !== best)] : changes
}

/**
 * Proposes changes of free text, such as the name of a branch. The schema does not say which values the
 * controller understands, so these changes are the last resort. A field is left alone if it looks like a
 * reference, an identity or one of a few choices.
 */
export function proposeTextChanges(sample: object, schema: JSONSchemaProps): readonly FieldEdit[] {
  const spared =
    /(name|namespace|ref|key|secret|configMap|class|account|kind|group|version|type|mode|policy)$/i
  return inputsOf(sample, schema)
    .filter(
      ({ path, value }) =>
        typeof value === 'string' && /^[a-z][\w /-]*$/i.test(value) && !spared.test(String(path.at(-1))),
    )
    .map(({ path, value }) => ({ path, value: `${value}-changed`, isBad: false }))
}

/** The fields that a user sets: the spec, or the top-level fields of a kind that has none. */
function inputsOf(sample: object, schema: JSONSchemaProps): readonly Field[] {
  return fieldsOf({ path: [], schema, value: sample }).filter(
    ({ path }) => !/^(apiVersion|kind|metadata|status)$/.test(String(path[0])),
  )
}

function isSwitch({ path }: Pick<FieldEdit, 'path'>): boolean {
  return /^(enable|disable)|(Enabled|Disabled)$/.test(String(path.at(-1)))
}

/**
 * Sets each label map, annotation map and domain name, even inside objects that the sample lacks. A
 * controller only passes these values on, so all of them can change at once. Each value contains the path of
 * its field. Shallow fields come first.
 */
export function proposeMetadataChanges(sample: object, schema: JSONSchemaProps): readonly FieldEdit[] {
  const visit = (field: Field): readonly FieldEdit[] => {
    const { path, value } = field
    const { type, properties = {}, additionalProperties } = field.schema
    const name = String(path.at(-1))
    if (path.length > metadataDepthMax || avoidedFields.test(name)) return []
    if (additionalProperties && /(?<!match)(labels|annotations)$/i.test(name))
      return [{ path, value: { ...(isObject(value) ? value : {}), [markOf(path)]: 'true' }, isBad: false }]
    if (type === 'string' && /^(domain|host)(name)?$/i.test(name) && value === undefined)
      return [{ path, value: `${markOf(path)}.example`, isBad: false }]
    return Object.entries(properties).flatMap(([key, child]) =>
      visit({ path: [...path, key], schema: child, value: fieldOf(value, key) }),
    )
  }
  const spec = { path: ['spec'], schema: schema.properties?.spec ?? {}, value: fieldOf(sample, 'spec') }
  return visit(spec).toSorted((a, b) => a.path.length - b.path.length)
}

/** A name for a field that is valid as a label's key and as part of a domain name. */
export function markOf(path: FieldEdit['path']): string {
  return `${path.join('-').toLowerCase().slice(0, 55)}-changed`
}

/**
 * Lists a field and the fields below it. It descends only into objects and lists that the sample has, because
 * a new object would need its required fields.
 */
function fieldsOf(field: Field): readonly Field[] {
  const { path, schema, value } = field
  if (isArray(value) && value.some(isObject)) {
    const items = isArray(schema.items) ? {} : (schema.items ?? {})
    return value.flatMap((item, index) =>
      isObject(item) ? fieldsOf({ path: [...path, index], schema: items, value: item }) : [],
    )
  }
  if (!isObject(value)) return [field]
  const names = new Set([...Object.keys(schema.properties ?? {}), ...Object.keys(value)])
  const valueOf = (name: string): unknown => value[name] ?? schema.properties?.[name]?.default
  // If a part of the spec is turned off, only its switch has an effect, so leave out its other fields.
  const isOff = valueOf('enabled') === false || valueOf('enable') === false || valueOf('disabled') === true
  const hasPods = 'size' in value || 'replicas' in value
  const children = [...names]
    .filter((name) => !avoidedFields.test(name) && (!isOff || isSwitch({ path: [name] })))
    .sort()
    .flatMap((name) => {
      const child = { path: [...path, name], schema: schema.properties?.[name] ?? {}, value: value[name] }
      return fieldsOf({ ...child, weight: hasPods && isSwitch(child) ? 0.3 : 1 })
    })
  return [field, ...children]
}

function goodValue({ path, schema, value = schema.default }: Field, random: Random): unknown {
  const name = String(path.at(-1))
  if (schema.enum !== undefined) {
    const others = schema.enum.filter((one) => one !== value && one !== '')
    return others.length === 0 ? undefined : pick(random, others)
  }
  if (typeof value === 'boolean' || schema.type === 'boolean') return value !== true
  if (typeof value === 'number') return value < Number(schema.maximum ?? Infinity) ? value + 1 : value - 1
  if (schema.type === 'integer' && /replicas$|size$|count$/i.test(name))
    return Math.max(2, Number(schema.minimum ?? 0))
  // The new entry's value is also valid base64.
  if (/(labels|annotations|^data)$/i.test(name) && (isObject(value) || schema.additionalProperties))
    return { ...(isObject(value) ? value : {}), changed: 'true' }
  if (isArray(value) && value.length > 1 && !/^(args|command)$/.test(name)) return value.slice(0, -1)
  if (typeof value !== 'string') return undefined
  if (/image$/i.test(name)) return `${repositoryOf(value)}:changed`
  const [, amount, unit] = /^(\d+)(m|[KMGT]i?|s|h)$/.exec(value) ?? []
  if (amount !== undefined) return `${2 * Number(amount)}${unit}`
  return /^(value|message|description|text)$/.test(name) ? `${value}-changed` : undefined
}

function badValue({ path, schema, value }: Field): unknown {
  const name = String(path.at(-1))
  // Simulated nodes cannot pull such an image.
  if (typeof value === 'string' && /image$/i.test(name)) return `${repositoryOf(value)}-does-not-exist`
  if (value !== undefined && name === 'cpu' && path.at(-2) === 'requests') return '1000'
  if (typeof value === 'number' && schema.minimum === undefined && schema.enum === undefined) return -1
  if (typeof value === 'string' && /(secret|configMap|class|serviceAccount)(Name)?$/i.test(name))
    return 'does-not-exist'
  return undefined
}

function repositoryOf(image: string): string {
  return image.replace(/(:[\w.-]+)?(@.*)?$/, '')
}

export function withFieldEdit<T>(object: T, { path, value }: FieldEdit): T {
  // Copy through JSON. With structuredClone, two fields that share an object, as YAML aliases do, would
  // change together.
  const copy: T = JSON.parse(JSON.stringify(object))
  let parent: unknown = copy
  for (const [index, key] of path.entries()) {
    if (!isObject(parent) && !isArray(parent)) break
    const next = index === path.length - 1 ? value : (Reflect.get(parent, key) ?? {})
    if (isArray(parent)) Reflect.set(parent, key, next)
    else setField(parent, String(key), next)
    parent = next
  }
  return copy
}

/** `spec.containers[0].image: "db:2"` */
export function describeFieldEdit({ path, value }: FieldEdit): string {
  const text = path.map((key) => (typeof key === 'number' ? `[${key}]` : `.${key}`)).join('')
  return `${text.slice(1)}: ${JSON.stringify(value)}`
}
