/**
 * The kinds that this server serves now: those of the catalogue, and those that CustomResourceDefinitions
 * bring and take away while it runs. Whoever wants a kind by name asks here, never the catalogue.
 *
 * What is derived from all kinds (discovery, OpenAPI) is kept under `version`, which grows with every change.
 */
import { catalog } from '../api/catalog.ts'
import type { Kind } from '../api/kind.ts'
import { metricsKinds } from './resource-metrics/kinds.ts'

export class KindRegistry {
  readonly #builtIn: readonly Kind[]
  readonly #custom = new Map<string, readonly Kind[]>()
  readonly #byResource = new Map<string, Kind>()
  readonly #byKind = new Map<string, Kind>()
  #version = 1
  #all: readonly Kind[] | undefined

  /** `gated`: built-in kinds that are served only because a feature gate is on. */
  constructor(gated: readonly Kind[] = []) {
    this.#builtIn = [...catalog, ...gated, ...metricsKinds]
    for (const kind of this.#builtIn) this.#add(kind)
  }

  /** Grows with every change of the kinds. */
  get version(): number {
    return this.#version
  }

  /** All kinds: the catalogue's first, then the custom ones by the name of their definition. */
  all(): readonly Kind[] {
    this.#all ??= [
      ...this.#builtIn,
      ...[...this.#custom].sort(([a], [b]) => (a < b ? -1 : 1)).flatMap(([, kinds]) => kinds),
    ]
    return this.#all
  }

  /** The kind served at group, version and resource ('pods'), or undefined. */
  find(group: string, version: string, resource: string): Kind | undefined {
    return this.#byResource.get(`${group}/${version}/${resource}`)
  }

  /** The kind of group, version and kind ('Pod'), or undefined. */
  findByGvk(group: string, version: string, kind: string): Kind | undefined {
    return this.#byKind.get(`${group}/${version}/${kind}`)
  }

  /** The catalogue's kinds of a group. Their names are not given away. */
  builtIn(group: string): readonly Kind[] {
    return this.#builtIn.filter((kind) => kind.group === group)
  }

  /**
   * Replaces the kinds of one definition (one per served version); none: the definition is gone. Those of the
   * catalogue stay what they are.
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
