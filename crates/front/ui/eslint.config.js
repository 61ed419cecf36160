import js from "@eslint/js";
import globals from "globals";

const MARKUP = "/innerHTML|outerHTML|insertAdjacentHTML|dangerouslySetInnerHTML|srcdoc/";

export default [
  { ignores: ["assets/vendor"] },
  js.configs.recommended,
  {
    languageOptions: { globals: globals.browser },
    rules: {
      eqeqeq: "error",
      "no-restricted-syntax": [
        "error",
        {
          selector: `Identifier[name=${MARKUP}], TemplateElement[value.raw=${MARKUP}]`,
          message: "Names, values and output are other people's text. Put them into a template's hole.",
        },
      ],
    },
  },
];
