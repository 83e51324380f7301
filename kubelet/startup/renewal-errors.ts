/**
 * The supervisor renews a node's certificates, but alerts expect the kubelet to count the failures. The
 * counts pass through a file for each certificate in the kubelet's root directory.
 */
import type { Files } from '../../lib/platform/files.ts'

export type CertificateUse = 'client' | 'server'

/**
 * Counts a failed renewal of a node's certificate, whose name is such as `n1` or `n1-server`. Other
 * certificates are ignored.
 */
export function countRenewalError(files: Files, nodesDir: string, certificate: string): void {
  const node = certificate.replace(/-server$/, '')
  const rootDir = `${nodesDir}/${node}`
  const use = node === certificate ? 'client' : 'server'
  if (files.exists(rootDir))
    files.write(pathOf(rootDir, use), String(readRenewalErrors(files, rootDir, use) + 1))
}

export function readRenewalErrors(files: Files, rootDir: string, use: CertificateUse): number {
  const path = pathOf(rootDir, use)
  return (files.exists(path) && Number(files.readText(path))) || 0
}

function pathOf(rootDir: string, use: CertificateUse): string {
  return `${rootDir}/${use}-renewal-errors`
}
