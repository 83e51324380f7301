/**
 * Keeps one nftables table in the kernel. An update sends only the difference from the table's content. The
 * content is read from the kernel at the first update, after a failure and at each verification. A new
 * process therefore changes its predecessor's table in place, and the session affinity sets keep their
 * clients.
 *
 * nft does not list rules as they were written, and its wording varies by version. So a verification compares
 * each chain, set and map with an earlier listing, the *reference*. A part that differs from the reference,
 * for whatever reason, is written again, and a new reference is taken.
 */
import type { KernelRules } from './kernel-rules.ts'
import { type NftTableId, nftScripts, removalScript } from './nft-script.ts'
import type { NftChain, NftSet, NftTable } from './nftables.ts'

export class KernelTable {
  readonly #kernel: KernelRules
  readonly #id: NftTableId
  readonly #onCreate: (() => void) | undefined
  /** What the kernel holds, as far as this process knows. 'unknown' makes the next `apply` read it. */
  #content: NftTable | 'unknown' | 'absent' = 'unknown'
  /** What was written, and how nft listed it immediately afterwards. */
  #reference: { readonly written: NftTable; readonly listed: NftTable } | undefined
  #needsReference = true

  /** `onCreate` is called before a missing table is written. */
  constructor(kernel: KernelRules, id: NftTableId, onCreate?: () => void) {
    this.#kernel = kernel
    this.#id = id
    this.#onCreate = onCreate
  }

  /** @throws ProcessError */
  async apply(next: NftTable): Promise<void> {
    const known = this.#content
    const present = known === 'unknown' ? await this.#read() : known === 'absent' ? undefined : known
    this.#content = 'unknown'
    if (present === undefined) this.#onCreate?.()
    try {
      await this.#change(present, next)
    } catch (error) {
      if (known !== 'unknown' || present === undefined) throw error
      // The kernel's table could not be changed in place, so replace it. Another program, such as kube-proxy,
      // may have declared the same names differently.
      await this.#change(undefined, next)
    }
    this.#content = next
    if (!this.#needsReference) return
    const listed = await this.#read()
    // If another program flushed the table between the write and the listing, the listing cannot serve as the
    // reference.
    this.#reference = listed && outlineOf(listed) === outlineOf(next) ? { written: next, listed } : undefined
    this.#needsReference = false
  }

  /** Reads the table, so that the next `apply` undoes any changes by other programs. */
  async verify(): Promise<void> {
    const content = this.#content
    const reference = this.#reference
    if (typeof content === 'string') return
    const present = await this.#read()
    if (present === undefined || reference === undefined) {
      this.#content = 'unknown'
      this.#needsReference = true
      return
    }
    // If nft lists a part exactly as in the reference, the part still holds what was written then. Any other
    // part is recorded as nft lists it, so the next `apply` rewrites it wherever that text differs from the
    // wanted rules.
    const translate = <T>(partsOf: (table: NftTable) => ReadonlyMap<string, T>): Map<string, T> => {
      const parts = new Map(partsOf(present))
      for (const [name, part] of parts) {
        const written = partsOf(reference.written).get(name)
        if (written && isSame(part, partsOf(reference.listed).get(name))) parts.set(name, written)
        else this.#needsReference = true
      }
      return parts
    }
    this.#content = {
      chains: translate(({ chains }) => chains),
      sets: translate(({ sets }) => sets),
      maps: translate(({ maps }) => maps),
    }
  }

  /** Removes the table, even if an earlier process wrote it. @throws ProcessError */
  async remove(): Promise<void> {
    if (this.#content === 'absent') return
    try {
      await this.#kernel.nft(removalScript(this.#id))
    } catch (error) {
      // Where nft or this family is unavailable, there is nothing to remove.
      if (this.#content !== 'unknown' || (await this.#read())) throw error
    }
    this.#content = 'absent'
  }

  async #change(present: NftTable | undefined, next: NftTable): Promise<void> {
    const { apply, cleanUp } = nftScripts(present, next, this.#id)
    if (apply !== '') await this.#kernel.nft(apply)
    if (cleanUp !== '') await this.#kernel.nft(cleanUp)
  }

  /**
   * Reads the table from the kernel. Undefined if it is missing, dormant or cannot be listed, and so must be
   * replaced. An error is ignored here: if nft itself is broken, the write that follows reports it.
   */
  #read(): Promise<NftTable | undefined> {
    return this.#kernel.listTable(this.#id.table).then(parseListing, () => undefined)
  }
}

function isSame(one: unknown, other: unknown): boolean {
  const textOf = (part: unknown): string =>
    JSON.stringify(part, (_key, value: unknown) => (value instanceof Map ? [...value] : value))
  return textOf(one) === textOf(other)
}

/** A summary that does not depend on nft's wording: the names, the sizes, and the verdicts of the maps. */
function outlineOf({ chains, sets, maps }: NftTable): string {
  const lines = [
    ...Array.from(chains, ([name, { rules }]) => `chain ${name} ${rules.length}`),
    ...Array.from(sets, ([name, { elements }]) => `set ${name} ${elements && new Set(elements).size}`),
    ...Array.from(maps, ([name, { verdicts }]) => `map ${name} ${[...verdicts.values()].sort().join()}`),
  ]
  return lines.sort().join('\n')
}

/** Parses the output of `nft list table`. Declarations are left empty, so the next update repeats them. */
function parseListing(text: string): NftTable | undefined {
  if (!text.startsWith('table ') || /^\tflags .*dormant/m.test(text)) return undefined
  const chains = new Map<string, NftChain>()
  const sets = new Map<string, NftSet>()
  const maps = new Map<string, { type: string; verdicts: Map<string, string> }>()
  for (const [, kind, name = '', body = ''] of text.matchAll(/^\t(chain|set|map) (\S+) \{\n(.*?)^\t\}/gms)) {
    const elements = /elements = \{ (.*) \}/s.exec(body)?.[1]?.split(/,\s+/) ?? []
    if (kind === 'chain') {
      const lines = body.split('\n').map((line) => line.trim())
      const hook = lines.find((line) => line.startsWith('type '))
      chains.set(name, {
        ...(hook && { hook }),
        rules: lines.filter((line) => !/^(type |comment |$)/.test(line)),
      })
    } else if (kind === 'set') {
      sets.set(name, { declaration: '', ...(!/^\s+flags .*timeout/m.test(body) && { elements }) })
    } else {
      const pairs = elements.map((element) => element.split(' : '))
      maps.set(name, { type: '', verdicts: new Map(pairs.map(([key = '', verdict = '']) => [key, verdict])) })
    }
  }
  return { chains, sets, maps }
}
