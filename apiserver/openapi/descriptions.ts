/**
 * Kubernetes' type and field descriptions. `tools/descriptions.mjs` generates the table at build time, and it
 * is loaded on first use.
 */

/** Keyed by type, then field. The field '' describes the type itself. */
export type DescriptionTable = Readonly<Record<string, Readonly<Record<string, string>> | undefined>>

/** Looks up descriptions by definition name, such as `io.k8s.api.core.v1.Event`. */
export class Descriptions {
  readonly #read: () => DescriptionTable
  #table: DescriptionTable | undefined

  constructor(read: () => DescriptionTable) {
    this.#read = read
  }

  ofType(definition: string): string | undefined {
    return this.#fields(definition)?.['']
  }

  ofField(definition: string, field: string): string | undefined {
    return this.#fields(definition)?.[field]
  }

  #fields(definition: string): Readonly<Record<string, string>> | undefined {
    this.#table ??= this.#read()
    const [group = '', version = '', name = ''] = definition.split('.').slice(-3)
    const short = `${capitalised(version)}${name}`
    return this.#table[`${capitalised(group)}${short}`] ?? this.#table[short]
  }
}

function capitalised(text: string): string {
  return `${text.slice(0, 1).toUpperCase()}${text.slice(1)}`
}
