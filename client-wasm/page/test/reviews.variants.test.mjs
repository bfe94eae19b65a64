// The gate's tests again, checking that every view is accessible and fits a phone.

import { reviews } from "./browser.mjs";
import "./access.test.mjs";
import "./cluster.test.mjs";
import "./drive.test.mjs";
import "./files.test.mjs";
import "./history.test.mjs";
import "./pdf.test.mjs";
import "./photos.test.mjs";
import "./public.test.mjs";
import "./sharing.test.mjs";
import "./sign-in.test.mjs";
import "./standby.test.mjs";
import "./webhooks.test.mjs";
import "./websites.test.mjs";

reviews.wanted = /./;
