window.ui = SwaggerUIBundle({
  url: "openapi.json",
  dom_id: "#swagger-ui",
  deepLinking: true,
  // Swagger UI's duration includes its own rendering, which can take seconds.
  displayRequestDuration: false,
  validatorUrl: null,
  showExtensions: true,
  // Pages of other sites cannot send it unasked, so the router knows its own page behind a proxy that changes `Host`.
  requestInterceptor: (request) => {
    request.headers["X-Requested-With"] = "docs";
    return request;
  },
  presets: [SwaggerUIBundle.presets.apis, SwaggerUIBundle.SwaggerUIStandalonePreset].filter(Boolean),
});
