/** The public entry point of the apiserver module. */
export type {
  Apiserver,
  ApiserverConfig,
  AuditOptions,
  FlowLimits,
  ServiceAccountKey,
  SideRequest,
  SideResponse,
  SideServer,
} from './config.ts'
export type { DescriptionTable } from './openapi/descriptions.ts'
export { parseAuditPolicy } from './audit/policy.ts'
export { startApiserver } from './server.ts'
export { startSideServer } from './side-server.ts'
export { type AuthenticationOptions } from './authn/catalog.ts'
export { parseAuthenticationConfiguration } from './authn/authentication-configuration.ts'
export { type EncryptionRule, parseEncryptionConfiguration } from './storage/encryption-configuration.ts'
export { createTransformer } from './storage/value-transformer.ts'
export type { IssuerConfig } from './authn/oidc-tokens.ts'
export { parseAbacPolicies } from './authz/abac.ts'
export { parseAuthorizationConfiguration, plainModes } from './authz/authorization-configuration.ts'
export type { AuthorizerConfig } from './authz/catalog.ts'
export type { WebhookConfig } from './webhook.ts'
export {
  type AdmissionOptions,
  admissionPluginNames,
  parseAdmissionConfiguration,
} from './admission/admission-options.ts'
