// Compares an app with its server, and describes what a deploy would change. Nothing here writes to the server.

import { BUILD_FOLDER } from "./build.mjs";
import { ISSUER_NAME, RULES_FILE } from "./server.mjs";
import { SETTINGS_FILE, siteUrl, tokenAudience } from "./settings.mjs";
import { lastDomainOf, signerOf, signRules, unsigned } from "./signature.mjs";

/** @import { Bucket, Issuer, Output, Review, Server } from "./server.mjs" */
/** @import { Settings } from "./settings.mjs" */

/**
 * @typedef {object} Plan
 * @property {boolean} addsIssuer
 * @property {string} config The bucket's settings after the deploy.
 * @property {boolean} setsRules
 * @property {boolean} isNewDomain
 * @property {string[]} conflicts The settings of others that the deploy would replace.
 * @property {string | undefined} formerDomain The domain from which the app may have moved.
 * @property {string} description
 */

/** The sentences of `bucket set` that give a right to callers without a token. */
const PUBLISHING_CHANGES = [
  /^(public_read|object_acls): .* -> true$/,
  /^acl: .* -> public/,
  /^added rule: anyone /,
  /^added public statement: anybody /,
  /^removed public statement: no public right /,
];
const FILES_SHOWN_MAX = 20;

/**
 * Throws if the deploy cannot succeed.
 * @param {Server} server
 * @param {Settings} settings
 * @param {string} rules
 * @returns {Promise<Plan>}
 */
export async function makePlan(server, settings, rules) {
  const issuer = await server.issuer();
  if (issuer) checkIssuer(issuer, settings);
  const buckets = await server.buckets();
  checkBuckets(buckets, settings);

  const files = buckets.find(({ name }) => name === settings.bucket);
  const site = buckets.find(({ name }) => name === settings.siteBucket);
  const isNewDomain = !site || !servesDomain(site, settings.domain);
  const config = files && isSharedWithOtherApp(files, { buckets, settings, rules }) ? files.config : signRules(rules, settings.domain);
  const review = await server.setRules(config, { isDryRun: true });
  const sitePreview = await server.deploySite({ isNewDomain, isDryRun: true });

  const conflicts = files ? ruleConflicts(files, settings, rules) : [];
  if (site && isNewDomain) conflicts.push(`the bucket "${site.name}" exists, and is not the site of ${settings.domain}`);
  const publishing = review.changes.filter((change) => PUBLISHING_CHANGES.some((pattern) => pattern.test(change)));
  const description = [
    section(`Issuer ${settings.issuer}`, issuer ? [] : describeNewIssuer(buckets, settings)),
    section(`Bucket "${settings.bucket}", from ${RULES_FILE}`, describeRules(review)),
    section(`Site ${siteUrl(settings)}, in the bucket "${settings.siteBucket}"`, describeSite(sitePreview, settings)),
    section("Public, without sign-in", [
      "every file of the site, also in its kept earlier releases",
      ...publishing.map((change) => `NEWLY PUBLIC in "${settings.bucket}": ${change}`),
      ...(publishing.length === 0 ? [`nothing new in "${settings.bucket}"`] : []),
    ]),
  ].join("\n");
  const formerDomain = formerDomainOf({ files, site, domain: settings.domain });
  return { addsIssuer: !issuer, config, setsRules: files?.config !== config, isNewDomain, conflicts, formerDomain, description };
}

/**
 * Throws unless the server's issuer accepts the app's tokens. All buckets share that issuer, so a deploy never changes it.
 * @param {Issuer} issuer
 * @param {Settings} settings
 */
export function checkIssuer(issuer, settings) {
  const audiences = issuer.audiences ?? [issuer.audience];
  if (issuer.url !== settings.issuer) {
    throw new Error(
      `the server's issuer "${ISSUER_NAME}" is ${issuer.url}, but ${SETTINGS_FILE} has ${settings.issuer}. ` +
        "Correct the file, or replace the issuer with `holdfast issuer set`, which locks out its present users.",
    );
  }
  const audience = tokenAudience(settings);
  if (audiences.includes(audience)) return;
  throw new Error(
    `the server's issuer "${ISSUER_NAME}" accepts the audience ${audiences.map((name) => `"${name}"`).join(" and ")}, not "${audience}". ` +
      "To let this app share those users and their rights, repeat its `holdfast issuer set` with one more --audience.",
  );
}

/** @param {Bucket[]} buckets @param {Settings} settings */
function checkBuckets(buckets, { bucket, siteBucket, domain }) {
  const standby = buckets.find(({ name, standby }) => standby && [bucket, siteBucket].includes(name));
  if (standby) throw new Error(`the bucket "${standby.name}" is a mirror's standby; deploy to the first site`);
  const holder = buckets.find((other) => other.name !== siteBucket && servesDomain(other, domain));
  if (holder) throw new Error(`${domain} is already the site of the bucket "${holder.name}"; choose another "domain"`);
}

/** Settings are TOML or JSON, and both write the domains as a list of quoted names. @param {Bucket} bucket @param {string} domain */
function servesDomain({ config }, domain) {
  const list = /^[^#\n]*\bdomains"?\s*[=:]\s*\[([^\]]*)\]/m.exec(config)?.[1] ?? "";
  return list.toLowerCase().split(/["']/).includes(domain);
}

/**
 * Whether another app's site has deployed the same rules to the bucket. They then keep its signature, so that it can still change them.
 * @param {Bucket} bucket
 * @param {{ buckets: Bucket[], settings: Settings, rules: string }} app
 */
function isSharedWithOtherApp({ config }, { buckets, settings, rules }) {
  const signer = signerOf(config);
  if (signer === undefined || unsigned(config) !== rules) return false;
  return buckets.some((other) => other.name !== settings.siteBucket && servesDomain(other, signer));
}

/**
 * The other domain that last deployed to the files' bucket. Undefined if the site's bucket belongs to neither domain, which no move explains.
 * @param {{ files: Bucket | undefined, site: Bucket | undefined, domain: string }} app
 */
function formerDomainOf({ files, site, domain }) {
  const former = files && lastDomainOf(files.config);
  if (former === undefined || former === domain) return undefined;
  const isForeignSite = site && !servesDomain(site, former) && !servesDomain(site, domain);
  return isForeignSite ? undefined : former;
}

/** @param {Bucket} bucket @param {Settings} settings @param {string} rules */
function ruleConflicts({ name, config, created }, { domain }, rules) {
  const signer = signerOf(config);
  if (signer === domain || unsigned(config) === rules) return [];
  if (signer) return [`the bucket "${name}" belongs to the app at ${signer}`];
  if (created === null) return [`the bucket "${name}" already holds objects, and the rules would apply to them`];
  return [`the settings of the bucket "${name}" were written or edited outside \`npm run deploy\``];
}

/** @param {Bucket[]} buckets @param {Settings} settings */
function describeNewIssuer(buckets, settings) {
  const others = buckets.filter(({ name, rules }) => rules && name !== settings.bucket);
  return [
    `added as "${ISSUER_NAME}", for the audience "${tokenAudience(settings)}"`,
    ...others.map(({ name }) => `warning: its users also get what the rules of the bucket "${name}" allow to "${ISSUER_NAME}"`),
  ];
}

/** @param {Review} review */
function describeRules({ changes, warnings }) {
  // The deploy adds that issuer before it sets the rules.
  const lasting = warnings.filter((warning) => !warning.includes(`there is no issuer "${ISSUER_NAME}"`));
  return [...changes, ...lasting.map((warning) => `warning: ${warning}`)];
}

/** @param {Output} preview @param {Settings} settings */
function describeSite({ stdout, stderr }, { siteBucket }) {
  /** @param {string} text */
  const linesOf = (text) => text.split("\n").filter(Boolean).map((line) => line.replace(/^would /, ""));
  const files = linesOf(stdout);
  const hidden = files.length - FILES_SHOWN_MAX;
  // `npm run deploy` has no --domain, but keeps the further domains that the command has given a site.
  const advice = `To keep it, run this afterwards: holdfast site deploy ${BUILD_FOLDER} ${siteBucket} --fallback index.html --domain`;
  const warnings = linesOf(stderr).map((line) => line.replace("To keep it: --domain", advice));
  return [...warnings, ...files.slice(0, FILES_SHOWN_MAX), ...(hidden > 0 ? [`and ${hidden} more files`] : [])];
}

/** @param {string} title @param {string[]} lines */
function section(title, lines) {
  return [title, ...(lines.length > 0 ? lines : ["no change"])].join("\n  ");
}
