/** The apiserver's flags for the keys of ServiceAccount tokens. */
import type { Command } from 'commander'
import type { ApiserverConfig } from '../index.ts'
import { readFlagFile } from '../../lib/component/flag-file.ts'
import { featuresOfFlags } from '../../lib/component/feature-flags.ts'
import type { Files } from '../../lib/platform/files.ts'

export interface AccountKeyFlags {
  readonly serviceAccountKeyFile?: readonly string[]
  readonly serviceAccountSigningKeyFile?: string
  readonly serviceAccountSigningEndpoint?: string
}

/** Exits with a usage error unless the flags name either both key files or an external signer. */
export function checkAccountKeyFlags(command: Command): void {
  const flags = command.opts<AccountKeyFlags>()
  const keys = [flags.serviceAccountKeyFile, flags.serviceAccountSigningKeyFile].filter(Boolean)
  const names = '--service-account-key-file and --service-account-signing-key-file'
  if (flags.serviceAccountSigningEndpoint === undefined) {
    if (keys.length < 2) command.error(`${names} are required, or else --service-account-signing-endpoint`)
  } else if (keys.length > 0) {
    command.error(`--service-account-signing-endpoint excludes ${names}`)
  } else if (!flags.serviceAccountSigningEndpoint.startsWith('/')) {
    command.error(
      '--service-account-signing-endpoint must be an absolute path; abstract sockets are not supported',
    )
  } else if (!featuresOfFlags(command.opts()).gates.ExternalServiceAccountTokenSigner) {
    command.error(
      '--service-account-signing-endpoint needs the feature gate ExternalServiceAccountTokenSigner',
    )
  }
}

/** @throws Error if a file cannot be read */
export function readAccountKeys(files: Files, flags: AccountKeyFlags): ApiserverConfig['serviceAccountKey'] {
  const { serviceAccountSigningEndpoint: signerSocket, serviceAccountKeyFile = [] } = flags
  if (signerSocket !== undefined) return { signerSocket }
  return {
    privateKey: readFlagFile(
      files,
      '--service-account-signing-key-file',
      flags.serviceAccountSigningKeyFile ?? '',
    ),
    // As upstream allows, a file can hold several keys.
    publicKeys: serviceAccountKeyFile.flatMap((path) => {
      const text = readFlagFile(files, '--service-account-key-file', path)
      return text.match(/-----BEGIN [A-Z ]*(KEY|CERTIFICATE)-----[^]+?-----END [A-Z ]+-----/g) ?? text
    }),
  }
}
