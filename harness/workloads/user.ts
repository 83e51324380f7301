/**
 * What an action has to work with: a client, a namespace, and the object log, from which the action can
 * choose boundary values.
 */
import type { Kind, KubeObject } from '../../lib/api/kind.ts'
import { anyKind } from '../../lib/api/meta/kind-definition.ts'
import { apiVersionOf } from '../../lib/api/meta/owner.ts'
import { isAlreadyExists } from '../../lib/api/meta/status.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import type { ObjectMeta, Pod } from '../../lib/api/types.ts'
import {
  type ComponentClient,
  type ApiObject,
  type DeleteCallOptions,
  objectKey,
  type ResourceClient,
  type WriteOptions,
} from '../../lib/client/index.ts'
import type { ObjectLog, LoggedObject } from '../../lib/client/model/object-log.ts'
import { sleep } from '../../lib/platform/clock.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import type { ReadProblem } from '../checkers/audit/read-checks.ts'
import { type Variant, withVariants } from './variants/variant.ts'

/** A user without any permissions of its own. */
export const guestName = 'guest'

/** What all users of a run share. */
export interface UserContext {
  readonly platform: Pick<Platform, 'clock' | 'random' | 'log'>
  readonly objects: ObjectLog
  /** Aborts at the end of the run. */
  readonly signal: AbortSignal
  /** Reports a violation if `find` returns a problem once the log is up to date. */
  readonly check: (checker: string, subject: string, find: () => ReadProblem) => void
  /** Adds a condition that must hold at some time after the faults. */
  readonly expect: (find: () => ReadProblem) => void
  /** A client of each apiserver as `guestName`. Absent unless the apiservers are simulated alone. */
  readonly guests?: {
    readonly clients: readonly ComponentClient[]
    /** The time before which every change has reached every cache. */
    readonly horizonMs: () => number
  }
  /** Acts on a simulated node. Absent in a real cluster. */
  readonly nodes?: {
    readonly killContainer: (pod: LoggedObject<Pod>) => Promise<void>
    readonly reboot: (name: string) => void
  }
}

type Fields = Readonly<Record<string, unknown>> & { readonly metadata?: ObjectMeta }

export class SimUser {
  readonly context: UserContext
  readonly api: ComponentClient
  readonly namespace: string
  /** Unique to the action. A write that includes it can be distinguished from all others. */
  readonly serial: string
  /** The variants of the action, which apply to every object that this user builds. */
  readonly variants: readonly Variant[]

  constructor(
    context: UserContext,
    api: ComponentClient,
    namespace: string,
    serial: string,
    variants: readonly Variant[] = [],
  ) {
    this.context = context
    this.api = api
    this.namespace = namespace
    this.serial = serial
    this.variants = variants
  }

  in(namespace: string): SimUser {
    return new SimUser(this.context, this.api, namespace, this.serial, this.variants)
  }

  of<T extends ApiObject>(kind: Kind<T>): ResourceClient<KubeObject, Persisted<KubeObject>> {
    return this.api.resource(anyKind(kind), this.#scope(kind))
  }

  create<T extends ApiObject>(
    kind: Kind<T>,
    name: string,
    fields: Fields = {},
    options: WriteOptions = {},
  ): Promise<Persisted<KubeObject>> {
    return this.of(kind).create(this.object(kind, name, fields), options)
  }

  async ensure<T extends ApiObject>(kind: Kind<T>, name: string, fields: Fields = {}): Promise<void> {
    await this.create(kind, name, fields).catch((error: unknown) => {
      if (!isAlreadyExists(error)) throw error
    })
  }

  /** Builds an object with the action's serial and variants. With an empty name, the server generates one. */
  object<T extends ApiObject>(kind: Kind<T>, name: string, fields: Fields): KubeObject {
    const naming = name === '' ? { generateName: `generated-${this.serial}-` } : { name }
    const annotations = { serial: this.serial, ...fields.metadata?.annotations }
    const metadata = { ...naming, ...fields.metadata, annotations }
    return withVariants(
      { apiVersion: apiVersionOf(kind), kind: kind.kind, ...fields, metadata },
      this.variants,
    )
  }

  patch<T extends ApiObject>(
    kind: Kind<T>,
    name: string,
    patch: object,
    subresource?: string,
  ): Promise<KubeObject> {
    return this.of(kind).patch(name, patch, { type: 'merge', subresource })
  }

  delete<T extends ApiObject>(kind: Kind<T>, name: string, options: DeleteCallOptions = {}): Promise<void> {
    return this.of(kind).delete(name, options)
  }

  /** The object as it was `age` changes ago, or when it was deleted. */
  recall<T extends ApiObject>(kind: Kind<T>, name: string, age: number = 0): LoggedObject<T> | undefined {
    const history = this.context.objects.history(kind, objectKey(this.#scope(kind), name))
    const change = history[Math.max(0, history.length - 1 - age)]
    return change?.after ?? change?.before
  }

  all<T extends ApiObject>(kind: Kind<T>): readonly LoggedObject<T>[] {
    return this.context.objects.list(kind, this.#scope(kind))
  }

  /** Calls `act` with one of the objects, if there is any. */
  async withOne<T extends ApiObject>(
    kind: Kind<T>,
    index: number,
    act: (object: LoggedObject<T>) => Promise<unknown>,
  ): Promise<void> {
    const all = this.all(kind)
    const object = all[index % all.length]
    if (object) await act(object)
  }

  sleep(delayMs: number): Promise<void> {
    return sleep(this.context.platform.clock, delayMs)
  }

  #scope({ namespaced }: { readonly namespaced: boolean }): string | undefined {
    return namespaced && this.namespace !== '' ? this.namespace : undefined
  }
}
