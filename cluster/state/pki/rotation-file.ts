/**
 * `pki/rotation.json`: this machine's stage of a rotation, and the new keys. The CAs, the ServiceAccount key
 * and the machine's secret are derived from it, so one rename moves all of them to the next stage.
 *
 * A public file such as `ca.crt` then has several entries, with a blank line between them. The first belongs
 * to the private key.
 */
import type { Files } from '../../../lib/platform/files.ts'
import { clusterPaths } from '../../definition/cluster-file.ts'
import { isBefore, type RotationGoal, type RotationProgress } from '../../definition/rotation-goal.ts'
import type { X509 } from '../../host/cluster-platform.ts'
import { caNames } from './certificate-plan.ts'

/** A new root key: the contents of the files `<name>.key` and `publicFile`. */
export interface NewRoot {
  readonly name: string
  readonly publicFile: string
  readonly publicText: string
  readonly privateKey: string
}

export interface LocalRotation extends RotationGoal, RotationProgress {
  /** Empty on a worker, and after the rotation has ended. */
  readonly roots: readonly NewRoot[]
  readonly secret?: string | undefined
}

export function rotationPathOf(dir: string): string {
  return `${clusterPaths(dir).pki}/rotation.json`
}

export function readRotation(files: Files, dir: string): LocalRotation | undefined {
  const path = rotationPathOf(dir)
  return files.exists(path) ? JSON.parse(files.readText(path)) : undefined
}

export function writeRotation(files: Files, dir: string, rotation: LocalRotation): void {
  files.write(rotationPathOf(dir), JSON.stringify(rotation), { mode: 0o600, isDurable: true })
}

export async function createRoots(
  x509: X509,
  clusterName: string,
  goal: RotationGoal,
): Promise<readonly NewRoot[]> {
  const roots: NewRoot[] = []
  for (const name of caNames.filter((one) => goal.subjects.includes(one))) {
    // The new CA gets a new name, because some clients try only the first CA that has an issuer's name.
    const { certificate, privateKey } = await x509.createCa({
      commonName: `skedia-${clusterName}-${name}-${goal.id}`,
    })
    roots.push({ name, publicFile: `${name}.crt`, publicText: certificate, privateKey })
  }
  if (!goal.subjects.includes('service-account')) return roots
  const { publicKey, privateKey } = await x509.createTokenKey()
  return [...roots, { name: 'sa', publicFile: 'sa.pub', publicText: publicKey, privateKey }]
}

export function bundleEntriesOf(bundle: string): readonly string[] {
  return bundle
    .split(/\n{2,}/)
    .map((entry) => entry.trim())
    .filter((entry) => entry !== '')
}

export function bundleOf(entries: readonly string[]): string {
  return `${entries.map((entry) => entry.trim()).join('\n\n')}\n`
}

/** Brings the root files to the recorded stage. It also completes a call that a crash has interrupted. */
export function applyRotation(files: Files, x509: X509, dir: string): void {
  const rotation = readRotation(files, dir)
  if (rotation === undefined) return
  const { pki } = clusterPaths(dir)
  const read = (name: string) => (files.exists(`${pki}/${name}`) ? files.readText(`${pki}/${name}`) : '')
  const write = (name: string, text: string, mode: number): void => {
    if (read(name) !== text) files.write(`${pki}/${name}`, text, { mode, isDurable: true })
  }
  const isIssuing = !isBefore(rotation.stage, 'issue')
  for (const { name, publicFile, publicText, privateKey } of rotation.roots) {
    const isNew = (entry: string) => x509.publicKeyIn(entry) === x509.publicKeyIn(privateKey)
    const entries = bundleEntriesOf(read(publicFile))
    // Prefer the stored certificate of the new key, which may have been renewed since the rotation began.
    const own = entries.find(isNew) ?? publicText
    const old = rotation.stage === 'drop' ? [] : entries.filter((entry) => !isNew(entry))
    if (isIssuing) write(`${name}.key`, privateKey, 0o600)
    write(publicFile, bundleOf(isNew(read(`${name}.key`)) ? [own, ...old] : [...old, own]), 0o644)
  }
  if (isIssuing && rotation.secret) write('machine.key', rotation.secret, 0o600)
}
