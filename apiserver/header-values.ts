/** Reads repeated identity headers, such as groups, as one value per header line. */
import type { HttpRequest } from '../lib/platform/network.ts'

export type RequestHeaders = Pick<HttpRequest, 'headers' | 'repeated'>

/** Never splits at commas, which would turn the group `CN=admins,OU=people` into two groups. */
export function headerValuesOf({ headers, repeated }: RequestHeaders, name: string): readonly string[] {
  const value = headers[name]
  const values = repeated?.[name] ?? (value === undefined ? [] : [value])
  return values.filter((one) => one !== '')
}
