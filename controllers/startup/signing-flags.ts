/** kube-controller-manager's flags for signing CertificateSigningRequests. */
import type { Command } from 'commander'
import { CliError } from '../../lib/component/cli-error.ts'
import { readFlagFile } from '../../lib/component/flag-file.ts'
import type { CertificateSigner } from '../../lib/platform/crypto.ts'
import { parseDurationFlag } from '../../lib/component/component-flags.ts'
import type { Files } from '../../lib/platform/files.ts'

export interface SigningFlags {
  readonly clusterSigningCertFile?: string
  readonly clusterSigningKeyFile?: string
  readonly clusterSigningDuration: number
}

const yearMs = 365 * 86_400_000

/** Adds the three `--cluster-signing-…` flags. */
export function addSigningFlags(command: Command): Command {
  return command
    .option('--cluster-signing-cert-file <file>', 'CA certificate that signs CertificateSigningRequests')
    .option('--cluster-signing-key-file <file>', 'private key for --cluster-signing-cert-file')
    .option(
      '--cluster-signing-duration <duration>',
      'maximum lifetime of signed certificates',
      parseDurationFlag,
      yearMs,
    )
}

/** Without a CA, no requests are signed. @throws CliError */
export function signingFrom(
  files: Files,
  flags: SigningFlags,
): {
  readonly certificateSigner?: CertificateSigner
  readonly certificateDurationMs: number
} {
  const { clusterSigningCertFile: certFile, clusterSigningKeyFile: keyFile } = flags
  const certificateDurationMs = flags.clusterSigningDuration
  if (certFile === undefined && keyFile === undefined) return { certificateDurationMs }
  if (certFile === undefined || keyFile === undefined) {
    const [given, missing] = certFile === undefined ? ['key', 'cert'] : ['cert', 'key']
    throw new CliError({
      code: 'E_USAGE',
      message: `--cluster-signing-${given}-file needs --cluster-signing-${missing}-file too`,
    })
  }
  const ca = {
    certificate: readFlagFile(files, '--cluster-signing-cert-file', certFile),
    privateKey: readFlagFile(files, '--cluster-signing-key-file', keyFile),
  }
  const certificateSigner: CertificateSigner = {
    sign: async (options) => {
      // Loaded on demand, because the library is large and rarely needed.
      const { createCertificateSigner } = await import('../../lib/platform/node/certificate-signer.ts')
      return await createCertificateSigner(ca).sign(options)
    },
  }
  return { certificateSigner, certificateDurationMs }
}
