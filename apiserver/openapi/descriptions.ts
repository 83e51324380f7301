/**
 * What fields are for, in Kubernetes' words: a table that the build makes (`tools/descriptions.mjs`), read
 * when a client first asks for a document.
 */

/** By type, then field; '' is the type itself. */
export type DescriptionTable = Readonly<Record<string, Readonly<Record<string, string>> | undefined>>

/** Finds descriptions by the schema's names: `io.k8s.api.core.v1.Event`, `reason`. */
export class Descriptions {
  readonly #read: () => DescriptionTable
  #table: DescriptionTable | undefined

  constructor(read: () => DescriptionTable) {
    this.#read = read
  }

  /** Undefined where there is none. */
  ofType(definition: string): string | undefined {
    return this.#fields(definition)?.['']
  }

  /** Undefined where there is none. */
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
