/**
 * The kinds currently served: the built-in catalog plus those defined by CRDs. Look kinds up here, since the
 * catalog has no custom resources.
 *
 * Derived data, such as discovery and OpenAPI, uses `version` for cache invalidation.
 */
import type { Kind } from '../lib/api/kind.ts'
import { metricsKinds } from './resource-metrics/kinds.ts'

export class KindRegistry {
  readonly #builtIn: readonly Kind[]
  readonly #custom = new Map<string, readonly Kind[]>()
  readonly #byResource = new Map<string, Kind>()
  readonly #byKind = new Map<string, Kind>()
  #version = 1
  #all: readonly Kind[] | undefined

  /** @param builtIn the built-in kinds of the release */
  constructor(builtIn: readonly Kind[]) {
    this.#builtIn = [...builtIn, ...metricsKinds]
    for (const kind of this.#builtIn) this.#add(kind)
  }

  /** Incremented whenever the kinds change. */
  get version(): number {
    return this.#version
  }

  /** Returns the built-in kinds, followed by the custom kinds sorted by CRD name. */
  all(): readonly Kind[] {
    this.#all ??= [
      ...this.#builtIn,
      ...[...this.#custom].sort(([a], [b]) => (a < b ? -1 : 1)).flatMap(([, kinds]) => kinds),
    ]
    return this.#all
  }

  /** Looks up a kind by its plural resource name, such as 'pods'. */
  find(group: string, version: string, resource: string): Kind | undefined {
    return this.#byResource.get(`${group}/${version}/${resource}`)
  }

  /** Looks up a kind by its name, such as 'Pod'. */
  findByGvk(group: string, version: string, kind: string): Kind | undefined {
    return this.#byKind.get(`${group}/${version}/${kind}`)
  }

  /** Returns a group's built-in kinds, whose names CRDs cannot use. */
  builtIn(group: string): readonly Kind[] {
    return this.#builtIn.filter((kind) => kind.group === group)
  }

  /**
   * Replaces a CRD's kinds, one per served version. An empty list removes the CRD. Built-in kinds are never
   * replaced.
   */
  setCustom(definition: string, wanted: readonly Kind[]): void {
    const kinds = wanted.filter(
      ({ group, resource, kind }) =>
        !this.builtIn(group).some((own) => own.resource === resource || own.kind === kind),
    )
    const before = this.#custom.get(definition) ?? []
    if (before.length === 0 && kinds.length === 0) return
    for (const kind of before) this.#remove(kind)
    if (kinds.length === 0) this.#custom.delete(definition)
    else this.#custom.set(definition, kinds)
    for (const kind of kinds) this.#add(kind)
    this.#version += 1
    this.#all = undefined
  }

  #add(kind: Kind): void {
    this.#byResource.set(`${kind.group}/${kind.version}/${kind.resource}`, kind)
    this.#byKind.set(`${kind.group}/${kind.version}/${kind.kind}`, kind)
  }

  #remove(kind: Kind): void {
    this.#byResource.delete(`${kind.group}/${kind.version}/${kind.resource}`)
    this.#byKind.delete(`${kind.group}/${kind.version}/${kind.kind}`)
  }
}
