/**
 * Keeps the files in a cluster's `pki/` directory valid. A leaf certificate is reissued with a new key. A CA
 * certificate is reissued with its old name and key, so existing kubeconfigs keep working.
 */
import { valueAt } from '../../../lib/api/meta/json.ts'
import type { Files } from '../../../lib/platform/files.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import type { CertificateFacts } from '../../../lib/platform/node/certificate-check.ts'
import type { IssuedCertificate } from '../../../lib/platform/node/certificates.ts'
import { type CaName, caNames, type CertificateSpec, planCertificates } from './certificate-plan.ts'
import { CliError } from '../../../lib/component/cli-error.ts'
import { type ClusterFile, clusterPaths, isWorker } from '../../definition/cluster-file.ts'
import type { ClusterPlatform, X509 } from '../../host/cluster-platform.ts'
import { applyRotation, bundleOf, bundleEntriesOf } from './rotation-file.ts'
import { quoted } from '../../../lib/platform/encoding/shell-words.ts'

export interface CertificateFault {
  readonly name: string
  /** `expiring` and `outdated` certificates still work. */
  readonly reason: 'missing or corrupt' | 'expired' | 'not yet valid' | 'expiring' | 'outdated'
}

/** File contents by their names in `pki/`. */
export type PkiFiles = Readonly<Record<string, string>>

type Download = (cluster: ClusterFile) => Promise<PkiFiles>

const dayMs = 86_400_000
const renewBeforeMs = 90 * dayMs
/**
 * A CA is renewed this long before it expires. That is longer than a leaf's lifetime, because a worker
 * receives CA certificates only when it renews its leaves.
 */
const renewCaBeforeMs = 400 * dayMs

export class CertificateStore {
  readonly #files: Files
  readonly #x509: X509
  readonly #dir: string
  readonly #pki: string
  readonly #download: Download | undefined
  /**
   * The results of inspecting each certificate, by name. They are cached because verifying a signature costs
   * much more than reading a file.
   */
  readonly #inspected = new Map<
    string,
    { readonly text: string; readonly facts: CertificateFacts | undefined }
  >()

  /** `download` obtains the certificates of a worker, which has no CA keys. */
  constructor({ files, x509 }: Pick<ClusterPlatform, 'files' | 'x509'>, dir: string, download?: Download) {
    this.#download = download
    this.#files = files
    this.#x509 = x509
    this.#dir = dir
    this.#pki = clusterPaths(dir).pki
  }

  /** The certificates that need to be reissued, CAs first. */
  faults(cluster: ClusterFile, nowMs: number): readonly CertificateFault[] {
    const specs = planCertificates(cluster)
    const issued = this.#readIssued()
    const isCurrent = (spec: CertificateSpec) => valueAt(issued, [spec.name, 'for']) === JSON.stringify(spec)
    return [
      ...(isWorker(cluster) ? [] : caNames).map((name) => ({
        name,
        reason: this.#faultOf(name, undefined, nowMs),
      })),
      ...specs.map((spec) => ({
        name: spec.name,
        reason:
          this.#faultOf(spec.name, spec.authority, nowMs) ??
          (isCurrent(spec) ? undefined : ('outdated' as const)),
      })),
    ]
      .map(({ name, reason }) => (reason ? { name, reason } : undefined))
      .filter(isDefined)
  }

  /** Creates or reissues what is needed, and returns the names. @throws CliError if a root key is lost */
  async ensure(cluster: ClusterFile, nowMs: number): Promise<readonly string[]> {
    this.#files.makeDirectory(this.#pki, { mode: 0o700 })
    applyRotation(this.#files, this.#x509, this.#dir)
    const specs = planCertificates(cluster)
    const due = this.faults(cluster, nowMs).map(({ name }) => name)
    if (!isWorker(cluster)) await Promise.all([this.#ensureServiceAccountKey(), this.#reissue(cluster, due)])
    else if (due.length > 0 && this.#download)
      for (const [name, text] of Object.entries(await this.#download(cluster)))
        this.#files.write(`${this.#pki}/${pkiFileName(name)}`, text, { mode: 0o600, isDurable: true })
    if (due.length > 0) {
      const issued = Object.fromEntries(specs.map((spec) => [spec.name, { for: JSON.stringify(spec) }]))
      this.#files.write(`${this.#pki}/issued.json`, `${JSON.stringify(issued, undefined, 1)}\n`)
    }
    return due
  }

  /** Signs a new leaf certificate without storing it. */
  async issue(spec: CertificateSpec): Promise<IssuedCertificate> {
    return this.#x509.issueCertificate(this.#readPair(spec.authority), spec)
  }

  async #reissue(cluster: ClusterFile, due: readonly string[]): Promise<void> {
    for (const name of caNames) if (due.includes(name)) await this.#issueCa(name, cluster)
    const leaves = planCertificates(cluster).filter(({ name }) => due.includes(name))
    await Promise.all(
      caNames.flatMap((name) => {
        const authority = this.#readPair(name)
        return leaves
          .filter((spec) => spec.authority === name)
          .map(async (spec) => this.#writePair(spec.name, await this.#x509.issueCertificate(authority, spec)))
      }),
    )
  }

  #faultOf(
    name: string,
    authority: CaName | undefined,
    nowMs: number,
  ): CertificateFault['reason'] | undefined {
    const { certificate, privateKey } = this.#readPair(name)
    const ca = authority && this.#read(`${authority}.crt`)
    const text = `${certificate}${privateKey}${ca}`
    if (this.#inspected.get(name)?.text !== text)
      this.#inspected.set(name, { text, facts: this.#x509.inspectCertificate(certificate, privateKey, ca) })
    const facts = this.#inspected.get(name)?.facts
    if (facts === undefined) return 'missing or corrupt'
    if (nowMs < facts.notBeforeMs) return 'not yet valid'
    if (nowMs > facts.notAfterMs) return 'expired'
    if (nowMs > facts.notAfterMs - (authority ? renewBeforeMs : renewCaBeforeMs)) return 'expiring'
    return facts.hasKeyIdentifier ? undefined : 'outdated'
  }

  async #issueCa(name: CaName, cluster: ClusterFile): Promise<void> {
    const { certificate, privateKey } = this.#readPair(name)
    const key = this.#x509.publicKeyIn(privateKey)
    if (key === undefined || key !== (this.#x509.publicKeyIn(certificate) ?? key))
      this.#requireAbsent(name, `${name}.crt`, 'certificates signed by the old CA stop working')
    const signed = planCertificates(cluster).filter(({ authority }) => authority === name)
    const [commonName = `skedia-${cluster.name}-${name}`] = [{ name }, ...signed]
      .map((one) => this.#x509.issuerCommonName(this.#read(`${one.name}.crt`)))
      .filter(isDefined)
    const renewed = await this.#x509.createCa({ commonName, ...(key ? { privateKey } : {}) })
    const others = bundleEntriesOf(certificate).slice(1)
    this.#writePair(name, { ...renewed, certificate: bundleOf([renewed.certificate, ...others]) })
  }

  async #ensureServiceAccountKey(): Promise<void> {
    const publicKey = this.#x509.publicKeyIn(this.#read('sa.key'))
    if (publicKey === undefined) {
      this.#requireAbsent('sa', 'sa.pub', 'all ServiceAccount tokens stop working')
      const pair = await this.#x509.createTokenKey()
      this.#files.write(`${this.#pki}/sa.key`, pair.privateKey, { mode: 0o600, isDurable: true })
      this.#files.write(`${this.#pki}/sa.pub`, pair.publicKey)
    } else if (this.#x509.publicKeyIn(this.#read('sa.pub')) === undefined) {
      this.#files.write(`${this.#pki}/sa.pub`, publicKey)
    }
  }

  /**
   * Checks that neither file of a root key exists. A key is never replaced merely because it is unreadable.
   * @throws CliError
   */
  #requireAbsent(name: string, publicFile: string, consequence: string): void {
    const paths = [`${name}.key`, publicFile].map((file) => `${this.#pki}/${file}`)
    const moves = paths
      .filter((path) => this.#files.exists(path))
      .map((path) => `mv ${quoted(path)} ${quoted(`${path}.damaged`)}`)
    if (moves.length === 0) return
    throw new CliError({
      code: 'E_DATA',
      message: `the key ${name}.key is missing or damaged`,
      found: `${paths[0]} cannot be read, or does not match ${publicFile}`,
      fixes: [
        {
          command: `tar -xf FILE -C ${quoted(this.#dir)} pki/${name}.key`,
          why: 'take it from a backup, or copy it from another control-plane machine',
        },
        { command: moves.join(' && '), why: `or create a new key; ${consequence}` },
      ],
    })
  }

  #readPair(name: string): IssuedCertificate {
    return { certificate: this.#read(`${name}.crt`), privateKey: this.#read(`${name}.key`) }
  }

  #writePair(name: string, { certificate, privateKey }: IssuedCertificate): void {
    // Only a CA is synced. A leaf that a power failure damages can be reissued.
    const isDurable = caNames.some((ca) => ca === name)
    if (this.#read(`${name}.key`) !== privateKey)
      this.#files.write(`${this.#pki}/${name}.key`, privateKey, { mode: 0o600, isDurable })
    this.#files.write(`${this.#pki}/${name}.crt`, certificate, { isDurable })
  }

  #read(file: string): string {
    const path = `${this.#pki}/${file}`
    return this.#files.exists(path) ? this.#files.readText(path) : ''
  }

  /** The spec that each leaf was issued for. If the record is damaged, all leaves are reissued. */
  #readIssued(): unknown {
    try {
      return JSON.parse(this.#read('issued.json'))
    } catch {
      return {}
    }
  }
}

/** Validates a file name that another machine has sent. @throws Error if the name could lead out of `pki/` */
export function pkiFileName(name: string): string {
  if (!/^[\w-]+\.\w+$/.test(name)) throw new Error(`unexpected file name ${name}`)
  return name
}
