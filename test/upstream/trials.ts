/** Sends every variation of a subject to an API server as a dry-run create, update or status update. */
import { kindCatalog, prereleaseKinds } from '../../lib/api/catalog.ts'
import type { Kind, KubeObject } from '../../lib/api/kind.ts'
import { fieldOf, withValueAt } from '../../lib/api/meta/json.ts'
import { apiVersionOf } from '../../lib/api/meta/owner.ts'
import type { BaseObject } from './subjects.ts'
import { type Variation, objectVariationsOf, varied } from './variations.ts'

export interface ServerReply {
  readonly status: number
  readonly body: unknown
  readonly warnings: readonly string[]
}

export type SendRequest = (
  method: string,
  path: string,
  body?: unknown,
  headers?: Readonly<Record<string, string>>,
) => Promise<ServerReply>

export interface VariationTrial {
  readonly verb: 'create' | 'update' | 'status'
  readonly variation: Variation
  /** The expected response if the server accepts the variation unchanged. */
  readonly expected: unknown
  readonly reply: ServerReply
}

const comparedKinds: readonly Kind[] = [...kindCatalog, ...prereleaseKinds]

const unchanged: Variation = { path: ['unchanged'], label: 'valid', value: undefined, isPlausible: true }

/**
 * Does not clean up the namespace, or the object created for update trials.
 * @throws if the unmodified subject is rejected
 */
export async function* trialsOf(send: SendRequest, subject: BaseObject): AsyncGenerator<VariationTrial> {
  const { status } = subject.object
  const { object, collection } = await prepareSubject(send, subject)

  async function* attempt(
    verb: VariationTrial['verb'],
    url: string,
    base: unknown,
    variations: readonly Variation[],
  ): AsyncGenerator<VariationTrial> {
    const dryRun = (body: unknown): Promise<ServerReply> =>
      send(verb === 'create' ? 'POST' : 'PUT', `${url}?dryRun=All`, body)
    const reply = await dryRun(base)
    const baseline = accepted(reply)
    yield { verb, variation: unchanged, expected: base, reply }
    for (const variation of variations)
      yield {
        verb,
        variation,
        expected: varied(baseline, variation),
        reply: await dryRun(varied(base, variation)),
      }
  }

  const all = objectVariationsOf(subject)
  const ofObject = all.filter(({ path }) => path[0] !== 'status')
  yield* attempt('create', collection, object, ofObject)
  if (subject.updates === false) return
  const stored = accepted(await send('POST', collection, object))
  const url = `${collection}/${String(fieldOf(object.metadata, 'name'))}`
  yield* attempt(
    'update',
    url,
    stored,
    ofObject.filter(({ isPlausible }) => isPlausible),
  )
  if (status === undefined) return
  yield* attempt(
    'status',
    `${url}/status`,
    withValueAt(stored, ['status'], status),
    all.filter(({ path }) => path[0] === 'status'),
  )
}

/** Creates the subject's namespace. Returns the object without its status, and its collection path. */
export async function prepareSubject(
  send: SendRequest,
  subject: BaseObject,
): Promise<{ readonly kind: Kind; readonly object: KubeObject; readonly collection: string }> {
  const { status: _status, ...given } = subject.object
  const kind = comparedKinds.find(
    (each) => each.kind === given.kind && apiVersionOf(each) === given.apiVersion,
  )
  if (!kind) throw new Error(`${subject.name}: ${given.apiVersion} has no kind ${given.kind}`)
  const object = { ...given, metadata: kind.isAction ? {} : { name: subject.name, ...given.metadata } }
  const root = given.apiVersion === 'v1' ? '/api/v1' : `/apis/${given.apiVersion}`
  const collection = `${root}${kind.namespaced ? `/namespaces/${subject.name}` : ''}/${kind.resource}`
  if (kind.namespaced)
    accepted(await send('POST', '/api/v1/namespaces', { metadata: { name: subject.name } }))
  return { kind, object, collection }
}

function accepted({ status, body }: ServerReply): unknown {
  if (status !== 200 && status !== 201)
    throw new Error(`a valid object was rejected with ${status}: ${JSON.stringify(body)}`)
  return body
}

/** `pod create spec.hostname = "other"` */
export function trialKeyOf(subject: BaseObject, { verb, variation }: VariationTrial): string {
  return `${subject.name} ${verb} ${variation.path.join('.')} = ${variation.label}`
}
